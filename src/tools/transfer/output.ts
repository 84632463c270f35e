// Where an export or a backup is written. A file is written as FILE.partial and renamed once it is complete and on
// disk, so FILE is never partial. FILE.partial.json records how far it is valid, for `--resume`.

import { createHash, type Hash } from 'node:crypto'
import { type FileHandle, lstat, readFile, rename, rm, stat, unlink, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { asOwnerOf } from '../../server/io/effective-user.ts'
import { open } from '../../server/io/open-file.ts'
import { CommandError, EXIT } from '../command/exit-status.ts'
import { unwritableFile } from '../command/file-errors.ts'
import { jsonObject, numberAt, parseJson, textAt } from '../command/json-object.ts'
import { quote } from '../command/text.ts'
import { syncFolder } from '../../server/io/sync-folder.ts'
import { creationFailure } from '../../server/io/system-error.ts'
import type { Destination, StreamDestination } from './destination.ts'
import type { Environment } from './environment.ts'

export interface Output extends AsyncDisposable {
  /** The state of the checkpoint at which the output continues. Undefined for a new output. */
  readonly resumed: unknown
  /** Null for a stream, which cannot be resumed. */
  readonly partialPath: string | null
  readonly bytes: number
  /** The SHA-256 of everything that has been written, in hexadecimal. */
  digest(): string
  write(data: Buffer): Promise<void>
  /** Records a point at which the output can be resumed with `state`. */
  checkpoint(state: unknown): Promise<void>
  /** Puts the latest checkpoint on disk now. */
  saveCheckpoint(): Promise<void>
  /** Empties a file. It must not be called on a stream. */
  startOver(): Promise<void>
  /** Syncs a file and ends its writes. Some file systems let nobody read it before. `finish` includes this step. */
  close(): Promise<void>
  /** Completes the output. A file is synced, passed to `beforeReplacing` by its final path, and renamed. */
  finish(beforeReplacing: (path: string) => Promise<void>): Promise<void>
}

const CHECKPOINT_INTERVAL_MS = 1000

/** The files that an output to `path` may replace or remove. */
export function filesWrittenFor(path: string): string[] {
  return ['', '.partial', '.partial.json', '.partial.new'].map((suffix) => path + suffix)
}

/** `job` describes what is being written. Only the same job can resume a file. */
export async function openOutput(
  destination: Destination,
  job: string,
  resume: boolean,
  env: Environment,
): Promise<Output> {
  if (destination.type === 'stream') return streamOutput(destination)
  try {
    return await PartialFile.open(destination.path, job, resume, env)
  } catch (error) {
    throw failureOf(error, `${destination.path}.partial`, EXIT.usage)
  }
}

/** A new file in an archive. It belongs to the directory's owner, and has no checkpoints, since it is never resumed. */
export async function openArchiveOutput(path: string): Promise<Output> {
  try {
    return new PartialFile(path, null, await createInArchive(`${path}.partial`))
  } catch (error) {
    throw unwritableFile(path, error, EXIT.usage)
  }
}

function createInArchive(path: string): Promise<FileHandle> {
  return asOwnerOf(dirname(path), (base) => open(join(base, basename(path)), 'ax+', 0o600))
}

/** Names the file that the failed system call was about, which is `path` if the call used a descriptor. */
function failureOf(error: unknown, path: string, status: number): CommandError {
  if (error instanceof CommandError) return error
  if (!(error instanceof Error)) return unwritableFile(path, error, status)
  const source = 'path' in error ? error.path : path
  const named = 'dest' in error ? error.dest : source
  return unwritableFile(String(named), error, status)
}

function streamOutput(stream: StreamDestination): Output {
  const hash = createHash('sha256')
  let bytes = 0
  return {
    resumed: undefined,
    partialPath: null,
    get bytes() {
      return bytes
    },
    digest: () => hash.copy().digest('hex'),
    async write(data) {
      hash.update(data)
      bytes += data.length
      await stream.write(data)
    },
    checkpoint: () => Promise.resolve(),
    saveCheckpoint: () => Promise.resolve(),
    startOver: () => Promise.reject(new Error('a stream cannot start over')),
    close: () => Promise.resolve(),
    finish: () => stream.sync(),
    [Symbol.asyncDispose]: () => Promise.resolve(),
  }
}

class PartialFile implements Output {
  resumed: unknown
  readonly partialPath: string
  bytes = 0
  readonly #path: string
  /** Null for a file in an archive. */
  readonly #job: string | null
  #handle: FileHandle
  /** Null while the file is open. */
  #closedInode: number | null = null
  #hash: Hash = createHash('sha256')
  /** The latest checkpoint, if it is not on disk yet. */
  #unsaved: string | null = null
  #saveAt = 0

  static async open(path: string, job: string, resume: boolean, env: Environment): Promise<PartialFile> {
    const partial = `${path}.partial`
    const exists = (await stat(partial).catch(() => null)) !== null
    const saved = resume && exists ? await readFile(`${partial}.json`, 'utf8').catch(() => null) : null
    if (saved !== null) {
      const file = new PartialFile(path, job, await open(partial, 'a+'))
      await file.#continue(saved).catch(async (error: unknown) => {
        await file.#handle.close()
        throw error
      })
      return file
    }
    for (const leftover of [partial, `${partial}.json`])
      if ((await lstat(leftover).catch(() => null)) !== null) await unlink(leftover)
    if (resume) env.note(`there is nothing to resume in ${quote(partial)}; starting from the beginning`)
    else if (exists) env.note(`discarding ${quote(partial)} from an earlier run; --resume would continue it`)
    const handle = await open(partial, 'ax+', 0o600).catch((error: unknown) => {
      throw unwritableFile(path, new Error(creationFailure(partial, error)), EXIT.usage)
    })
    return new PartialFile(path, job, handle)
  }

  constructor(path: string, job: string | null, handle: FileHandle) {
    this.#path = path
    this.partialPath = `${path}.partial`
    this.#job = job
    this.#handle = handle
  }

  async #continue(saved: string): Promise<void> {
    const refuse = (why: string): CommandError =>
      new CommandError(`cannot resume ${quote(this.partialPath)}: ${why}; leave out --resume to start again`)
    const checkpoint = jsonObject(parseJson(saved))
    const bytes = numberAt(checkpoint, 'bytes') ?? 0
    if (bytes > 0 && textAt(checkpoint, 'job') !== this.#job)
      throw refuse('it was started on another cluster, or with other options')
    const start = { start: 0, end: Math.max(0, bytes - 1), autoClose: false }
    if (bytes > 0) for await (const chunk of this.#handle.createReadStream(start)) this.#hash.update(chunk as Buffer)
    if (this.digest() !== textAt(checkpoint, 'sha256')) throw refuse('it has changed since it was written')
    await this.#handle.truncate(bytes)
    this.bytes = bytes
    this.resumed = bytes > 0 ? checkpoint.get('state') : undefined
  }

  digest(): string {
    return this.#hash.copy().digest('hex')
  }

  async write(data: Buffer): Promise<void> {
    await this.#writing(() => this.#handle.appendFile(data))
    this.#hash.update(data)
    this.bytes += data.length
  }

  async checkpoint(state: unknown): Promise<void> {
    if (this.#job === null) return
    this.#unsaved = JSON.stringify({ job: this.#job, bytes: this.bytes, sha256: this.digest(), state })
    if (performance.now() >= this.#saveAt) await this.saveCheckpoint()
  }

  saveCheckpoint(): Promise<void> {
    return this.#writing(() => this.#save())
  }

  startOver(): Promise<void> {
    return this.#writing(async () => {
      await this.#requireOwnFile()
      // The checkpoint is removed first, so that a crash cannot leave one that describes the discarded bytes.
      this.#unsaved = null
      await rm(`${this.partialPath}.json`, { force: true })
      await (this.#job === null ? this.#replace() : this.#handle.truncate(0))
      this.#hash = createHash('sha256')
      this.bytes = 0
      this.#saveAt = 0
    })
  }

  /** A mount of remote storage may be unable to shorten a file. */
  async #replace(): Promise<void> {
    await this.#handle.close()
    await unlink(this.partialPath)
    this.#handle = await createInArchive(this.partialPath)
  }

  async #save(): Promise<void> {
    if (this.#unsaved === null) return
    await this.#requireOwnFile()
    if (this.#closedInode === null) await this.#handle.datasync()
    await writeFile(`${this.partialPath}.new`, this.#unsaved, { mode: 0o600 }).catch(async (error: unknown) => {
      await rm(`${this.partialPath}.new`, { force: true })
      throw unwritableFile(`${this.partialPath}.new`, error, EXIT.failed)
    })
    await rename(`${this.partialPath}.new`, `${this.partialPath}.json`)
    this.#unsaved = null
    this.#saveAt = performance.now() + CHECKPOINT_INTERVAL_MS
  }

  close(): Promise<void> {
    return this.#writing(async () => {
      if (this.#closedInode !== null) return
      await this.#handle.sync()
      const { ino } = await this.#handle.stat()
      this.#closedInode = ino
      // A mount of remote storage may upload the file only now, so a failure here must precede the rename.
      await this.#handle.close()
    })
  }

  finish(beforeReplacing: (path: string) => Promise<void>): Promise<void> {
    return this.#writing(async () => {
      await this.close()
      await this.#requireOwnFile()
      await beforeReplacing(this.#path)
      // Check again, because `beforeReplacing` may have taken a while.
      await this.#requireOwnFile()
      await rename(this.partialPath, this.#path)
      this.#unsaved = null
      await Promise.all(['json', 'new'].map((suffix) => rm(`${this.partialPath}.${suffix}`, { force: true })))
      const folder = dirname(this.#path)
      await syncFolder(folder).catch((error: unknown) => {
        throw unwritableFile(folder, error, EXIT.failed)
      })
    })
  }

  /** False if a second command with the same output has replaced the partial file, or appended to it. */
  async #isOwnFile(): Promise<boolean> {
    const inode = this.#closedInode ?? (await this.#handle.stat()).ino
    const named = await stat(this.partialPath)
    return named.ino === inode && named.size === this.bytes
  }

  async #requireOwnFile(): Promise<void> {
    if (!(await this.#isOwnFile())) throw new Error('another process is writing the same file')
  }

  async #writing(work: () => Promise<void>): Promise<void> {
    try {
      await work()
    } catch (error) {
      throw failureOf(error, this.partialPath, EXIT.failed)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // The previous checkpoint stays valid if this one cannot be saved.
    await this.#save().catch(() => {})
    const isUnused = this.bytes === 0 && (await this.#isOwnFile().catch(() => false))
    if (isUnused) await Promise.all(['', '.json'].map((suffix) => rm(this.partialPath + suffix, { force: true })))
    await this.#handle.close()
  }
}
