// Lays out the file of a point. Small buckets share gzip members, a large one has its own, and the header says where each
// bucket's members begin. So a reader reaches a small bucket without inflating a large one.

import { hash } from 'node:crypto'
import { type BackupHeader, type BaseReference, compress, headerLine } from '../backup-format.ts'
import type { Chain } from './chain.ts'
import type { PointFile } from './points.ts'
import type { Piece, Section, Spool } from './spool.ts'

/** The gzip members of consecutive buckets. */
interface Block {
  readonly buckets: number
  readonly pieces: readonly Piece[]
}

const SHARED_BYTES_MAX = 128 * 1024

/** Yields the file up to its caveats. `sections` are in the order of the header's buckets. */
export async function* bytesOfPoint(
  header: BackupHeader,
  sections: readonly Section[],
  spool: Spool,
): AsyncGenerator<Buffer, void> {
  const blocks = await blocksOf(sections, spool)
  const index = blocks.map(({ buckets, pieces }) => ({
    buckets,
    bytes: pieces.reduce((sum, { length }) => sum + length, 0),
  }))
  yield await compress(headerLine({ ...header, blocks: index }))
  for (const { pieces } of blocks) for (const piece of pieces) yield await spool.take(piece)
}

async function blocksOf(sections: readonly Section[], spool: Spool): Promise<Block[]> {
  const blocks: Block[] = []
  const shared: Buffer[] = []
  let sharedBytes = 0
  for (const [at, { isCompressed, pieces }] of sections.entries()) {
    if (isCompressed) {
      blocks.push({ buckets: 1, pieces })
      continue
    }
    const text = await spool.take(pieces[0] as Piece)
    shared.push(text)
    sharedBytes += text.length
    if (sharedBytes < SHARED_BYTES_MAX && sections[at + 1]?.isCompressed === false) continue
    const buckets = shared.length
    blocks.push({ buckets, pieces: [await spool.keep(await compress(Buffer.concat(shared.splice(0))))] })
    sharedBytes = 0
  }
  return blocks
}

/** The checksum covers all the base's files, so that no reader accepts one of them as the whole base. */
export function referenceTo(files: readonly PointFile[], base: Chain): BaseReference {
  const sha256 = hash('sha256', files.map((file) => file.sha256).join(''))
  return { file: files[0]?.name ?? '', startedAt: base[0]?.header.startedAt ?? '', sha256, isPoint: true }
}
