// Finds out how much memory this process can have.

import { totalmem } from 'node:os'

/** The machine's RAM, or the limit of the process's control group if that is lower. */
export function machineMemory(): { readonly bytes: number; readonly owner: 'machine' | 'container' } {
  // Without a limit, Node reports 0 or an enormous number.
  const limit = process.constrainedMemory() || Infinity
  const ram = totalmem() || Infinity
  return limit < ram ? { bytes: limit, owner: 'container' } : { bytes: ram, owner: 'machine' }
}
