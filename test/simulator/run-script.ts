// Runs a script of the project to its end.

import { execFile } from 'node:child_process'
import { resolve } from 'node:path'
import { onTestFinished } from 'vitest'

export function withCompileCache(): NodeJS.ProcessEnv {
  return { ...process.env, NODE_COMPILE_CACHE: resolve('node_modules/.cache/quorate') }
}

export interface Ended {
  readonly status: number | null
  readonly stdout: string
  readonly stderr: string
}

export function runScript(script: string, ...args: readonly string[]): Promise<Ended> {
  const env = withCompileCache()
  return new Promise((settle) => {
    const child = execFile(process.execPath, [script, ...args], { env, maxBuffer: 1 << 28 }, (_, stdout, stderr) =>
      settle({ status: child.exitCode, stdout, stderr }),
    )
    onTestFinished(() => void child.kill())
  })
}
