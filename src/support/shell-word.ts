// Quotes a word for a command that a message prints, so that the command can be pasted into bash or zsh.

/** zsh expands a word that starts with `=`. */
const PLAIN = /^(?!=)[\w./:,=@%+-]+$/
/** These would move the cursor or reorder the text on a terminal. */
const UNPRINTABLE = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu

/** Double quotes would not do, because shells expand `$`, `!` and backticks in them. */
export function shellWord(text: string): string {
  if (PLAIN.test(text)) return text
  if (text.search(UNPRINTABLE) < 0) return `'${text.replaceAll("'", "'\\''")}'`
  const escaped = text
    .replace(/[\\']/g, '\\$&')
    .replace(UNPRINTABLE, (character) => encodeURIComponent(character).replaceAll('%', '\\x'))
  return `$'${escaped}'`
}
