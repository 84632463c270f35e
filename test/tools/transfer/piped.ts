// Runs a command whose output goes to a pipe with a slow reader.

import { PassThrough, Writable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { run } from '../../../src/tools/cli/program.ts'

/** The reader takes the first chunk only when `stall` has finished. */
export async function runPiped(
  argv: readonly string[],
  stall: () => Promise<void> = () => Promise.resolve(),
): Promise<{ readonly status: number; readonly stdout: Buffer; readonly stderr: string }> {
  const chunks: Buffer[] = []
  let stalled: Promise<void> | undefined
  const stdout = new Writable({
    write(chunk: Buffer, _, done) {
      chunks.push(chunk)
      stalled ??= stall()
      void Promise.allSettled([stalled]).then(() => done())
    },
  })
  const stderr = new PassThrough({ highWaterMark: 1 << 20 })
  const status = await run(argv, { env: {}, stdin: new PassThrough(), stdout, stderr })
  await stalled
  return { status, stdout: Buffer.concat(chunks), stderr: await text(stderr.end()) }
}
