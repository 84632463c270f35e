// `npm run check`: runs every step, or those named as arguments, and shows the output of the ones that failed. A
// failure skips only the steps that would repeat its errors, so one run shows everything that needs fixing.

import { readArguments, refuse } from '../support/command-line.ts'
import { runTool } from './process.ts'
import { STEPS } from './steps.ts'

/** The names of the failed steps. */
async function check(names: readonly string[]): Promise<string[]> {
  const failed: string[] = []
  for (const step of STEPS) {
    if (names.length > 0 && !names.includes(step.name)) continue
    if (step.needs !== undefined && failed.includes(step.needs)) {
      process.stdout.write(`skip ${step.name} (needs ${step.needs})\n`)
      continue
    }
    const startedAt = performance.now()
    const { status, output } = await runTool(step.command, 'collect')
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(1)
    if (status !== 0) {
      failed.push(step.name)
      process.stdout.write(output)
    }
    process.stdout.write(`${status === 0 ? 'ok  ' : 'FAIL'} ${step.name} (${seconds} s)\n`)
  }
  return failed
}

if (import.meta.main) {
  const usage = `npm run check [-- STEP…]\n\nsteps: ${STEPS.map(({ name }) => name).join(', ')}`
  const names = readArguments({ allowPositionals: true }, usage).positionals
  const unknown = names.filter((name) => !STEPS.some((step) => step.name === name))
  if (unknown.length > 0) refuse(`no such check: ${unknown.join(', ')}`, usage)
  if ((await check(names)).length > 0) process.exitCode = 1
}
