// Runs processes under a real memory limit: a control group of their own, which also counts the page cache. It needs root.

import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Session } from './session.ts'

const V1 = '/sys/fs/cgroup/memory'

/** Returns the command prefix that starts a process in a new group with this limit. */
export function memoryLimit(session: Session, name: string, bytes: number): readonly string[] {
  const isV1 = existsSync(V1)
  const own = /^\d+:memory:(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1] ?? ''
  const group = join(isV1 ? join(V1, own) : '/sys/fs/cgroup', `quorate-bench-${process.pid}-${name}`)
  mkdirSync(group)
  session.onEnd(() => rmdirSync(group))
  writeFileSync(join(group, isV1 ? 'memory.limit_in_bytes' : 'memory.max'), String(bytes))
  return ['sh', '-c', 'echo $$ > "$0" && exec "$@"', join(group, 'cgroup.procs')]
}
