// G11: only an old copy of a directory is refused as one. No crash, power cut, lost disk or change of members may make a
// member's true directory look old, because an operator who follows the refusal empties it.

import type { World } from '../../world.ts'
import { ROLLED_BACK } from '../excuses.ts'

export function watchTrueDirectories(world: World): void {
  const { cluster, violations } = world
  /** The members whose clone has served. The peers then know a run that the true directory lacks. */
  const cloned = new Set<string>()
  cluster.onServing.push(({ name, runsAs }) => {
    if (name !== runsAs) cloned.add(runsAs)
  })
  cluster.onEnd.push(({ name, runsAs, disk, exclusion }) => {
    if (name !== runsAs || disk.isRolledBack) return
    const excuses = [!world.disksTrusted && ROLLED_BACK, cloned.has(name) && 'a clone of the directory has served']
    if (violations.judges('G11 true directories', ...excuses) && exclusion === 'outdated')
      violations.add('G11', `the true directory of ${name} was refused as an old copy`)
  })
}
