// Shows text that users have stored. Characters that are invisible, or that reorder their neighbours, appear as escapes,
// so that one name cannot pass for another.

const HIDDEN = /([\p{Cc}\p{Cf}\p{Default_Ignorable_Code_Point}]|(?! )\p{Z}|^ | $)/u

export function Visible({ text }: { readonly text: string }) {
  const parts = text.split(HIDDEN)
  return (
    <bdi class="visible">
      {parts.map((part, index) => (index % 2 === 0 ? part : <span class="escape">{escapeOf(part)}</span>))}
    </bdi>
  )
}

/** The same for a block of text, which keeps its line breaks and tabs. It stays one text node, however long it is. */
export function withEscapes(text: string): string {
  return text.replace(/\r(?!\n)|[^\P{Cc}\n\r\t]|[\u202a-\u202e\u2066-\u2069]/gu, escapeOf)
}

function escapeOf(character: string): string {
  if (character === ' ') return '␣'
  const named: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }
  return named[character] ?? `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`
}
