// Finds what an interactive zsh reads differently from bash. By default it has no comments, refuses a pattern that
// matches no file, applies modifiers and subscripts to a bare variable, and does not split a variable into words.

const HERE_DOCUMENT = /(<<'?(\w+)'?.*\n)[^]*?^ *\2$/gm
/** Tests, `case` patterns, arithmetic, `${…}`, assigned values and special parameters, in which nothing is a file name. */
const NO_FILE_NAMES = /\[\[ .*? \]\]|\[ .*? \]|\bcase .*? esac|\$\(\(.*?\)\)|\$\{.*?\}|(?<=^|\n)\w+=\S*|\$[?*#]/g
/** A pattern in a directory is meant to match files. */
const FILE_PATTERN = /(?<=\s)(?:\.quorate|\/var)\/\S*/g

/** Replaces quoted text by `_`. `expanded` keeps what is in double quotes, where `!` and `$` still count. */
function withoutQuotes(script: string): { bare: string; expanded: string } {
  const open: string[] = []
  let bare = ''
  let expanded = ''
  for (let at = 0; at < script.length; at++) {
    const character = script.charAt(at)
    const inside = open.at(-1)
    const isQuoted = inside === "'" || inside === '"'
    if (character === '\\' && inside !== "'") at++
    else if (character === inside) open.pop()
    else if (!isQuoted && (character === "'" || character === '"')) open.push(character)
    else if (character === '(' && (!isQuoted || (inside === '"' && script[at - 1] === '$'))) open.push(')')
    bare += isQuoted ? '_' : character
    expanded += inside === "'" ? '_' : character
  }
  return { bare, expanded }
}

export function zshHazards(script: string): string[] {
  const text = script.replace(HERE_DOCUMENT, '$1')
  const { bare, expanded } = withoutQuotes(text)
  const words = bare.replace(FILE_PATTERN, '').replace(NO_FILE_NAMES, '_')
  const lists = [...text.matchAll(/\b(\w+)=(['"])[^'"$\n]* [^'"\n]*\2/g)].map(([, name]) => name)
  return [
    ...(bare.match(/(?<=^|\s)#.*/g) ?? []),
    ...(words.match(/\S*[?*[]\S*|(?<=\s)=\w\S*/g) ?? []),
    ...(expanded.match(/(?<!\$)![^\s=(]\S*|\$\w+(?::[aAcehlPqQrstu&]|\[)\S*/g) ?? []),
    ...lists.flatMap((name) => bare.match(new RegExp(`(?<!=)\\$${name}\\b`)) ?? []),
  ]
}
