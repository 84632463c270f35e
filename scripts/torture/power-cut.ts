// A disk that can simulate a power cut: ext4 on a loop device, shut down by FS_IOC_SHUTDOWN without flushing the
// journal, and then remounted. The page cache survives a killed process, so only a power cut exposes a write that was
// acknowledged before its fsync.
//
// The disk is unmounted when this process exits.

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { whyFails } from './probe.ts'

/** EXT4_IOC_SHUTDOWN, which is FS_IOC_SHUTDOWN, and EXT4_GOING_FLAGS_NOLOGFLUSH (include/uapi/linux/ext4.h). */
const CUT =
  'open(my $d, "<", $ARGV[0]) or die $!; my $how = pack("L", 2); defined ioctl($d, 0x8004587d, $how) or die $!'
const QUIET = { stdio: 'pipe' } as const
const IMAGE_SIZE = '256M'
/** The number of remount attempts, half a second apart. */
const RESTORES_MAX = 100

export class PowerCutDisk {
  readonly mountPoint: string
  readonly #image: string
  readonly #onExit = (): void => this.#unmount()

  constructor(folder: string, name: string) {
    this.mountPoint = join(folder, `${name}-disk`)
    this.#image = join(folder, `${name}.img`)
    mkdirSync(this.mountPoint)
    execFileSync('truncate', ['-s', IMAGE_SIZE, this.#image], QUIET)
    execFileSync('mkfs.ext4', ['-q', '-F', this.#image], QUIET)
    this.mount()
    process.on('exit', this.#onExit)
  }

  mount(): void {
    execFileSync('mount', ['-o', 'loop', this.#image, this.mountPoint], QUIET)
  }

  /** Cuts the power: unsynced data is lost, and no later write reaches the disk. */
  cut(): void {
    execFileSync('perl', ['-e', CUT, this.mountPoint], QUIET)
  }

  /**
   * Restores the power by remounting. No process may have files open on the disk.
   *
   * A mount namespace created in the meantime (by a test that uses network namespaces, for example) holds a copy of the
   * mount. Until that namespace is gone, remounting yields the same shut-down file system, so this retries.
   */
  restore(): void {
    for (let attempt = 1; ; attempt++) {
      execFileSync('umount', [this.mountPoint], QUIET)
      this.mount()
      if (spawnSync('touch', [this.mountPoint]).status === 0) return
      if (attempt === RESTORES_MAX)
        throw new Error(`${this.mountPoint} is still shut down, because another mount namespace holds it`)
      spawnSync('sleep', ['0.5'])
    }
  }

  [Symbol.dispose](): void {
    process.off('exit', this.#onExit)
    this.#unmount()
    rmSync(this.#image, { force: true })
  }

  #unmount(): void {
    spawnSync('umount', ['-l', this.mountPoint])
    // Use rmdir, which fails harmlessly if the disk is still mounted.
    spawnSync('rmdir', [this.mountPoint])
  }
}

/** Returns why power cuts are unavailable on this machine, or null if they work. */
export function whyNoPowerCut(folder: string): string | null {
  if (process.platform !== 'linux') return 'this needs Linux'
  if (process.getuid?.() !== 0) return 'mounting needs root'
  return whyFails(() => {
    using disk = new PowerCutDisk(folder, 'probe')
    disk.cut()
    disk.restore()
  })
}
