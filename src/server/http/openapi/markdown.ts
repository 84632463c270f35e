// Markdown for the descriptions of the OpenAPI document.

export function bulleted(items: readonly string[]): string {
  return items.map((item) => `- ${item}`).join('\n')
}

/** A section that the reader opens with a click. */
export function folded(title: string, markdown: string): string {
  return `<div><details><summary>${title}</summary>\n\n${markdown}\n\n</details></div>`
}
