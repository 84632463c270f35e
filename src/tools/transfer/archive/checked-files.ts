// Keeps the files of the newest point open, so that a point need not read them whole to check their checksums again.
//
// An open `BackupFile` compares each part that it reads with what it has verified, so no damage is copied into a new
// point. Damage in the other parts is found once a day, because a daily point begins with `keepOnly([])`.

import { stat } from 'node:fs/promises'
import { type Chain, openChain } from './chain.ts'
import type { Archive, PointFile } from './points.ts'

interface CheckedFile {
  readonly chain: Chain
  /** The file's size and time of change when it was opened. */
  readonly stamp: string | null
  readonly cleanUp: AsyncDisposableStack
}

export class CheckedFiles implements AsyncDisposable {
  readonly #archive: Archive
  readonly #files = new Map<string, CheckedFile>()

  constructor(archive: Archive) {
    this.#archive = archive
  }

  /** Like `openChain`, but it checks only the files that are new, or that have visibly changed. */
  async open(files: readonly PointFile[]): Promise<Chain> {
    const chains: Chain[] = []
    for (const file of files) chains.push(await this.#open(file))
    return chains.flat()
  }

  async #open(file: PointFile): Promise<Chain> {
    const found = await stat(this.#archive.pathOf(file.name)).catch(() => null)
    const stamp = found && `${found.size} ${found.mtimeMs}`
    const known = this.#files.get(file.name)
    if (known !== undefined && known.stamp === stamp) return known.chain
    await this.#close(file.name)
    await using cleanUp = new AsyncDisposableStack()
    const chain = await openChain(this.#archive, [file], cleanUp)
    this.#files.set(file.name, { chain, stamp, cleanUp: cleanUp.move() })
    return chain
  }

  /** Closes all other files. */
  async keepOnly(files: readonly PointFile[]): Promise<void> {
    for (const name of this.#files.keys()) if (files.every((file) => file.name !== name)) await this.#close(name)
  }

  async #close(name: string): Promise<void> {
    await this.#files.get(name)?.cleanUp.disposeAsync()
    this.#files.delete(name)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.keepOnly([])
  }
}
