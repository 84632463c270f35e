// Runs the script of the nightly workflow, with shell functions in place of the simulator and the GNU tools.

import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { parse } from 'yaml'
import { PROJECT } from '../../../scripts/check/process.ts'
import { WORKLOADS } from '../../../src/simulator/workloads.ts'

interface Job {
  readonly strategy: { readonly matrix: { readonly workload: readonly string[] } }
  readonly steps: readonly { readonly run?: string; readonly shell?: string }[]
}

const workflow = readFileSync(join(PROJECT, '.github/workflows/nightly.yml'), 'utf8')
const job = (parse(workflow) as { jobs: { simulate: Job } }).jobs.simulate

function runStep(workload: string, simulator: string) {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-nightly-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const step = job.steps.find(({ shell }) => shell === 'bash')
  const script = `shuf() { echo 5000; }; nproc() { echo 4; }; npm() { ${simulator}; }; ${step?.run}`
  return spawnSync('bash', ['-eo', 'pipefail', '-c', script], {
    encoding: 'utf8',
    env: {
      ...process.env,
      WORKLOAD: workload,
      SEED_COUNT: '10',
      RUNNER_TEMP: folder,
      GITHUB_STEP_SUMMARY: join(folder, 'summary'),
    },
  })
}

test('every workload of the simulator has a job', () => {
  expect(job.strategy.matrix.workload).toEqual(Object.keys(WORKLOADS))
})

test.for([
  ['ordinary', '--seeds 5000..5009 --stop-first --jobs 4'],
  ['atomic', '--seeds 5000..5009 --stop-first --atomic --jobs 4'],
] as const)('the %s job runs the seeds that it has drawn', ([workload, options]) => {
  const { status, stdout } = runStep(workload, 'echo "$*"')
  expect(stdout).toContain(`run -s simulate -- ${options}\n`)
  expect(status).toBe(0)
})

test('a violation fails the job, with an annotation that says how to replay the seed', () => {
  const line = 'seed 5003: G19; replay: npm run simulate -- --atomic --seed 5003 --trace'
  const { status, stdout } = runStep('atomic', `echo '  ${line}'; return 1`)
  expect(stdout).toContain(`\n::error::${line}\n`)
  expect(status).toBe(1)
})
