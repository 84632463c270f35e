// Puts text from users and nodes into a command's output, escaped so that it is safe to show.

import { escapeText } from '../../support/escape-text.ts'

export { escapeText }

/** Like `escapeText`, but keeps line ends and tabs. For text that is a document of its own, such as a value. */
export function escapeDocument(text: string): string {
  return text.replace(/[^\n\t\r]+|\r(?!\n)/g, escapeText)
}

/** Returns `text` as a JSON string, which shows where it starts and ends. Messages name user input this way. */
export function quote(text: string): string {
  return escapeText(JSON.stringify(text))
}

/** Quotes `text` only if it needs escapes or starts with a quote, so that two different texts never look the same. */
export function quoteIfNeeded(text: string): string {
  return text.startsWith('"') || escapeText(text) !== text ? quote(text) : text
}

export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}
