// The folders that lead to the open one, in a bucket that is browsed by its slashes.

import { hrefOf } from '../state/route.ts'
import { Visible } from '../ui/text.tsx'

export const DELIMITER = '/'

/** A key may have a thousand slashes, so only this many of the innermost folders are shown. */
const FOLDERS_SHOWN_MAX = 8

/** The innermost folder of a key or a prefix, with its slash. It is empty at the top of the bucket. */
export function enclosingFolder(name: string): string {
  return name.slice(0, name.lastIndexOf(DELIMITER) + 1)
}

interface Props {
  readonly bucket: string
  readonly folder: string
  readonly onOpen: (folder: string) => void
}

export function FolderPath({ bucket, folder, onOpen }: Props) {
  const names = folder
    .split(DELIMITER)
    .slice(0, -1)
    .map((name) => name + DELIMITER)
  const hidden = Math.max(0, names.length - FOLDERS_SHOWN_MAX)
  const linkTo = (target: string, text: string) => (
    <a
      href={hrefOf({ screen: 'data', bucket, folder: target })}
      aria-current={target === folder ? 'location' : undefined}
      onClick={() => onOpen(target)}
    >
      <Visible text={text} />
    </a>
  )
  return (
    <nav class="folder-path mono" aria-label="Folder">
      {linkTo('', 'Top')}
      {hidden > 0 && <span>…</span>}
      {names.slice(hidden).map((name, at) => linkTo(names.slice(0, hidden + at + 1).join(''), name))}
    </nav>
  )
}
