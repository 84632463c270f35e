// A user's empty project, whose shell has one of the package managers and nothing of this checkout but its Node.

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { PROJECT } from '../../check/process.ts'

const MANAGERS = {
  npm10: 'npm@10',
  npm11: 'npm@11',
  npm12: 'npm@12',
  pnpm: 'pnpm@12',
  yarn1: 'yarn@1',
  yarn4: '@yarnpkg/cli-dist@4',
  bun: 'bun@1',
}
export type Manager = keyof typeof MANAGERS

/** An install from git fetches every development dependency. */
const COMMAND_TIMEOUT_MS = 900_000
const OUTPUT_BYTES_MAX = 64 << 20
const NOT_INHERITED = /^(npm_(?!config_)|npm_config_(local_prefix|loglevel)|GIT_(?!SSL)|NODE_OPTIONS|QUORATE_|CI$)/
const REGISTRY = execFileSync('npm', ['config', 'get', 'registry'], { encoding: 'utf8' }).trim()

/** Each one gets a folder of its own, because two versions of a package manager have the same command. */
export function installManagers(root: string): void {
  for (const [name, spec] of Object.entries(MANAGERS)) {
    const project = new Project(root, name, 'npm11')
    // These two scripts put the binary for this system in place.
    project.write('package.json', JSON.stringify({ allowScripts: { bun: true, pnpm: true } }))
    project.run(`npm install ${spec}`)
  }
}

export class Project {
  readonly folder: string
  readonly #env: NodeJS.ProcessEnv

  constructor(root: string, name: string, manager: Manager) {
    this.folder = join(root, name)
    const prefix = join(this.folder, 'global')
    mkdirSync(join(prefix, 'lib'), { recursive: true })
    this.write('package.json', '{ "private": true }')
    const inherited = Object.entries(process.env).filter(([variable]) => !NOT_INHERITED.test(variable))
    const systemPath = (process.env['PATH'] ?? '').split(delimiter).filter((path) => !path.startsWith(PROJECT))
    const path = [
      join(root, manager, 'node_modules/.bin'),
      join(prefix, 'bin'),
      dirname(process.execPath),
      ...systemPath,
    ]
    this.#env = {
      ...Object.fromEntries(inherited),
      PATH: path.join(delimiter),
      TMPDIR: root,
      XDG_CACHE_HOME: join(root, 'cache'),
      XDG_DATA_HOME: join(root, 'data'),
      npm_config_prefix: prefix,
      npm_config_registry: REGISTRY,
      npm_config_prefer_offline: 'true',
      npm_config_audit: 'false',
      npm_config_update_notifier: 'false',
      // Yarn 4 refuses the settings of Yarn 1.
      ...(manager === 'yarn1' && { YARN_REGISTRY: REGISTRY, YARN_DISABLE_SELF_UPDATE_CHECK: 'true' }),
      ...(manager === 'yarn4' && { YARN_NPM_REGISTRY_SERVER: REGISTRY, YARN_ENABLE_TELEMETRY: 'false' }),
    }
  }

  write(file: string, text: string): void {
    writeFileSync(join(this.folder, file), text)
  }

  /** Runs a shell command that must succeed, and returns its output. */
  run(line: string): string {
    const { status, output } = this.#spawn(line)
    if (status !== 0) throw new Error(`"${line}" exited with ${status}:\n${output}`)
    return output
  }

  /** Runs a shell command that must fail with this advice, and returns the advice. */
  refuses(line: string, advice: RegExp): string {
    const { status, output } = this.#spawn(line)
    const found = advice.exec(output)
    if (status === 0 || found === null)
      throw new Error(`"${line}" should fail with ${advice}, but exited with ${status}:\n${output}`)
    return found[0]
  }

  #spawn(line: string): { status: number | null; output: string } {
    const { status, stdout, stderr, error } = spawnSync('sh', ['-c', line], {
      cwd: this.folder,
      env: this.#env,
      encoding: 'utf8',
      timeout: COMMAND_TIMEOUT_MS,
      maxBuffer: OUTPUT_BYTES_MAX,
    })
    return { status, output: `${stdout}${stderr}${error?.message ?? ''}` }
  }
}
