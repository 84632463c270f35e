// Keeps the files of an archive from filling their file system.

import { statfs } from 'node:fs/promises'
import { spaceOf } from '../../../server/io/disk-space.ts'
import { CommandError, EXIT } from '../../command/exit-status.ts'
import { unwritableFile } from '../../command/file-errors.ts'
import { counted, quote } from '../../command/text.ts'

const FREE_SHARE = 0.1
const FREE_BYTES_MAX = 5 * 2 ** 30
/** Room is checked for this many bytes at a time. They include a point's description. */
const ROOM_BYTES = 1024 * 1024

type Encode = (lines: string | Buffer) => Promise<Buffer>

/** Makes `encode` throw unless its bytes leave room in the file system, which a node may share. */
export function withRoom(path: string, encode: Encode, uncheckedBytes: number = 0): Encode {
  let roomBytes = uncheckedBytes
  return async (lines) => {
    const bytes = await encode(lines)
    roomBytes -= bytes.length
    if (roomBytes >= 0) return bytes
    const { free, total } = await statfs(path).then(spaceOf, (error: unknown) => {
      throw unwritableFile(path, error, EXIT.failed)
    })
    const freeBytesMin = Math.ceil(Math.min(FREE_SHARE * total, FREE_BYTES_MAX))
    if (free - bytes.length - ROOM_BYTES < freeBytesMin)
      throw new CommandError(
        `it would leave less than ${counted(freeBytesMin, 'byte')} free in the file system of ${quote(path)}; make room there, or lower the archive's --keep or --keep-all`,
      )
    roomBytes = ROOM_BYTES / 2
    return bytes
  }
}
