// Identifies the running kernel. All containers of a host share its boot id, and a reboot changes it.

import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { promisify } from 'node:util'

/** The boot id as 32 hexadecimal digits, or null if the system does not tell it. */
export async function bootId(): Promise<string | null> {
  const text = await readFile('/proc/sys/kernel/random/boot_id', 'utf8')
    .catch(bootIdOfMac)
    .catch(() => '')
  const digits = text.trim().replaceAll('-', '').toLowerCase()
  return /^[\da-f]{32}$/.test(digits) ? digits : null
}

async function bootIdOfMac(): Promise<string> {
  if (process.platform !== 'darwin') return ''
  return (await promisify(execFile)('/usr/sbin/sysctl', ['-n', 'kern.bootsessionuuid'])).stdout
}
