// Finds the links and the anchors of a Markdown page.

import { posix } from 'node:path'

const withoutCodeBlocks = (markdown: string): string => markdown.replace(/^ *(`{3,})[^]*?^ *\1$/gm, '')

/** The relative links of a page. `target` is a path from the project's root, and `anchor` may be empty. */
export function linksOf(page: string, markdown: string) {
  const prose = withoutCodeBlocks(markdown).replace(/`[^`\n]*`/g, '')
  return [...prose.matchAll(/(?:\]\(|^\[[^\]]+\]: +|\b(?:href|src)=")([^\s)"]+)/gm)]
    .map(([, url = '']) => url)
    .filter((url) => !/^[a-z]+:/.test(url))
    .map((url) => {
      const [path = '', anchor = ''] = decodeURI(url).split('#')
      return { page, url, target: path === '' ? page : posix.join(posix.dirname(page), path), anchor }
    })
}

/** The anchors that GitHub gives to the headings. It numbers those that repeat. */
export function anchorsOf(markdown: string): string[] {
  const slugs = [...withoutCodeBlocks(markdown).matchAll(/^#{1,6} +(.+)$/gm)].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replace(/\]\([^)]*\)|[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  )
  return slugs.map((slug, at) => {
    const repeats = slugs.slice(0, at).filter((earlier) => earlier === slug).length
    return repeats === 0 ? slug : `${slug}-${repeats}`
  })
}
