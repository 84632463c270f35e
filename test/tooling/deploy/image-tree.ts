// Builds the file tree that the Dockerfile describes without a container engine. Each instruction is executed in a
// separate root that has this machine's programs in place of the base image's. All mounts are in one private namespace
// and disappear with the process that holds it.
// Invariant: once the tree is built, only the volume is writable.

import { spawn, spawnSync, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { execForm, last, readDockerfile, type Stage } from './dockerfile.ts'

const CLONE = resolve(import.meta.dirname, '../../..')
/** The Node.js runtime of this checkout, which takes the place of the base image's. */
const RUNTIME = '/runtime'
/** The image's own commands. The rest of `/usr` is this machine's. */
const COMMANDS = '/usr/local/bin'

export interface Ran {
  readonly status: number | null
  readonly output: string
}

export class ImageTree {
  readonly #folder = mkdtempSync(join(tmpdir(), 'quorate-image-'))
  /** The process that holds the container's namespaces: its mounts, and a network with only a loopback interface. */
  readonly #holder: ChildProcess
  readonly #stages: readonly Stage[]
  readonly #image: Stage
  /** Each stage continues from the result of the previous one. */
  readonly #directories = new Map<string, string>()

  constructor() {
    const hold = ['--mount', '--net', '--propagation', 'private', 'sh', '-c', 'ip link set lo up && exec sleep 600']
    this.#holder = spawn('unshare', hold, { stdio: 'ignore' })
    this.#stages = readDockerfile(readFileSync(join(CLONE, 'Dockerfile'), 'utf8'))
    this.#image = this.#stages.at(-1) as Stage
  }

  build(): void {
    for (const stage of this.#stages) this.#buildStage(stage)
    const root = this.#rootOf(this.#image.name)
    const volume = join(root, last(this.#image, 'VOLUME'))
    // A new volume inherits what the image has at its mount point.
    const fresh = join(this.#folder, 'volume')
    this.#inside(`cp -a ${volume} ${fresh}
      mount --rbind ${root} ${root} && mount -o remount,ro,bind ${root}
      mount --bind ${fresh} ${volume}`)
  }

  /**
   * Runs with the image's user, environment and working directory, as the engine does for the command and for each
   * health check.
   */
  command(words: readonly string[]): readonly string[] {
    const env = this.#image.instructions.filter(({ word }) => word === 'ENV').flatMap(({ rest }) => rest.split(/\s+/))
    const user = last(this.#image, 'USER')
    return [
      ...['nsenter', '--target', String(this.#holder.pid), '--mount', '--net'],
      ...['chroot', `--userspec=${user}:${user}`, this.#rootOf(this.#image.name)],
      ...['env', '-i', '-C', last(this.#image, 'WORKDIR'), `PATH=${RUNTIME}:${COMMANDS}:/usr/bin`, ...env, ...words],
    ]
  }

  /** The command that a container of this image runs. */
  get entry(): readonly string[] {
    return [...execForm(last(this.#image, 'ENTRYPOINT')), ...execForm(last(this.#image, 'CMD'))]
  }

  get healthCheck(): readonly string[] {
    return execForm(last(this.#image, 'HEALTHCHECK'))
  }

  get stopSignal(): string {
    return last(this.#image, 'STOPSIGNAL')
  }

  run(words: readonly string[]): Ran {
    const [program = '', ...args] = this.command(words)
    const { status, stdout, stderr } = spawnSync(program, args, { encoding: 'utf8' })
    return { status, output: stdout + stderr }
  }

  async remove(): Promise<void> {
    this.#holder.kill('SIGKILL')
    await once(this.#holder, 'exit')
    rmSync(this.#folder, { recursive: true, force: true })
  }

  #rootOf(stage: string): string {
    return join(this.#folder, stage)
  }

  #buildStage({ name, from, instructions }: Stage): void {
    const root = this.#rootOf(name)
    if (this.#stages.some((stage) => stage.name === from)) copy(this.#rootOf(from), root)
    else baseImage(root)
    this.#inside(`${readOnly('/usr', `${root}/usr`)}
      ${readOnly('/etc/ssl', `${root}/etc/ssl`)}
      mount --bind ${dirname(process.execPath)} ${root}${RUNTIME}
      mount -t proc proc ${root}/proc
      mount --bind /dev ${root}/dev`)
    let directory = this.#directories.get(from) ?? '/'
    for (const { word, rest } of instructions) {
      if (word === 'WORKDIR') {
        directory = rest
        mkdirSync(join(root, directory), { recursive: true })
      } else if (word === 'COPY' && rest.endsWith(` ${COMMANDS}/`)) {
        this.#copy(rest, this.#folder)
        this.#inside(readOnly(join(this.#folder, COMMANDS), join(root, COMMANDS)))
      } else if (word === 'COPY') this.#copy(rest, join(root, directory))
      else if (word === 'RUN') this.#run(rest, root, directory)
    }
    this.#directories.set(name, directory)
  }

  #copy(rest: string, directory: string): void {
    const words = rest.split(/\s+/)
    const stage = words[0]?.startsWith('--from=') ? words.shift()?.slice('--from='.length) : undefined
    const to = join(directory, words.pop() ?? '')
    for (const from of words) {
      const source = join(stage === undefined ? CLONE : this.#rootOf(stage), from)
      // COPY copies the contents of a directory, and a file under its own name.
      const place = statSync(source).isDirectory() ? to : join(to, basename(source))
      // A finished stage is never modified, so it need not be copied.
      if (stage !== undefined) this.#inside(`mkdir -p ${place}\n${readOnly(source, place)}`)
      else copy(source, place)
    }
  }

  #run(line: string, root: string, directory: string): void {
    if (line.startsWith('npm ci') && !line.includes('--omit=dev')) {
      // An install with development dependencies is what this checkout already has.
      const place = join(root, directory, 'node_modules')
      this.#inside(`mkdir ${place} && mount --bind ${CLONE}/node_modules ${place}`)
      return
    }
    const homeDirectory = homedir()
    this.#inside(`mkdir -p ${root}${homeDirectory} && mount --bind ${homeDirectory} ${root}${homeDirectory}
      HOME=${homeDirectory} PATH=${RUNTIME}:$PATH npm_config_prefer_offline=true chroot ${root} sh -ec 'cd ${directory} && ${line}'
      umount ${root}${homeDirectory}`)
  }

  #inside(script: string): void {
    const enter = ['--target', String(this.#holder.pid), '--mount', 'sh', '-ec', script]
    const { status, stdout, stderr } = spawnSync('nsenter', enter, { encoding: 'utf8' })
    if (status !== 0) throw new Error(`${script}\nended with ${status}: ${stdout}${stderr}`)
  }
}

function baseImage(root: string): void {
  for (const place of ['usr', 'etc/ssl', 'proc', 'dev', RUNTIME]) mkdirSync(join(root, place), { recursive: true })
  for (const place of ['bin', 'sbin', 'lib', 'lib64']) symlinkSync(`usr/${place}`, join(root, place))
  writeFileSync(join(root, 'etc/passwd'), 'root:x:0:0::/root:/bin/sh\nnode:x:1000:1000::/home/node:/bin/sh\n')
  writeFileSync(join(root, 'etc/group'), 'root:x:0:\nnode:x:1000:\n')
  for (const place of ['hosts', 'resolv.conf']) copy(join('/etc', place), join(root, 'etc', place))
}

function readOnly(from: string, to: string): string {
  return `mount --bind ${from} ${to} && mount -o remount,ro,bind ${to}`
}

function copy(from: string, to: string): void {
  cpSync(from, to, { recursive: true, verbatimSymlinks: true })
}
