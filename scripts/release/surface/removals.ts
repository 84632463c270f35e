// The names that a version removes from the surface: those that its section of the changelog has in a table, in a column
// headed "Removed". A name that the section only mentions is not one of them.

export function removedNames(changelog: string): string[] {
  const [, newest = ''] = changelog.replaceAll('\r', '').split(/^## /m)
  const tables = newest.match(/(?:^\|.*\n)+/gm) ?? []
  return tables.flatMap((table) => {
    const [header = [], ...rows] = table.split('\n').map((line) => line.split('|').map((cell) => cell.trim()))
    const column = header.indexOf('Removed')
    return rows.flatMap((row) => row[column]?.match(/`[^`]+`/g) ?? []).map((span) => span.slice(1, -1))
  })
}

/** Whether the fact has this name, and not only a longer one that contains it. */
export function isAbout(fact: string, name: string): boolean {
  const spaced = (text: string): string => ` ${text.replace(/[^\w-]+/g, ' ').trim()} `
  return spaced(fact).includes(spaced(name))
}
