// The keys of `--keys-from`, in temporary files, so that a list of any length takes no memory.

import { keysIn } from '../archive/key-list.ts'
import type { Environment } from '../environment.ts'
import { openScratch, ScratchList, ScratchSet } from '../restore/scratch.ts'

export interface ChosenKeys {
  /** The number of different keys. */
  readonly size: number
  has(key: string): boolean
}

const GROUP_KEYS = 1000

/** `cleanUp` removes the temporary files. */
export async function readChosenKeys(
  file: string,
  env: Environment,
  cleanUp: AsyncDisposableStack,
): Promise<ChosenKeys> {
  const { listFile, setFile } = await openScratch(cleanUp)
  // The set needs its capacity first, and a pipe can be read only once.
  const groups = new ScratchList<string[]>(listFile)
  const group: string[] = []
  let lines = 0
  for await (const key of keysIn(file, env)) {
    lines++
    if (group.push(key) === GROUP_KEYS) groups.push(group.splice(0))
  }
  groups.push(group)
  const set = new ScratchSet(setFile, lines)
  let size = 0
  for (const [keys = []] of groups.batches(1)) for (const key of keys) if (set.add(key)) size++
  return { size, has: (key) => set.has(key) }
}
