// A script whose worker is slow to exit, as on a busy machine.

import { WorkerPool } from '../../scripts/support/worker-pool.ts'

export function ignoreTermination(answer: string): Promise<string> {
  process.on('SIGTERM', () => {})
  return Promise.resolve(answer)
}

if (process.argv[1] === import.meta.filename) {
  await using pool = new WorkerPool(import.meta.url, ignoreTermination, { jobs: 1 })
  process.stdout.write(await pool.run('done'))
}
