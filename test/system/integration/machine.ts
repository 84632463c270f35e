// Imitates a Linux machine on which a test runs an operator's commands as root. It has its own network, host name and
// processes, and its own /etc, /opt, /usr/local and /var, which are folders that outlast a crash. The other programs
// are those of this machine.
//
// Node.js and Quorate are installed already: the checkout is /opt/checkout and stands in for the package, and
// `quorate` runs its sources. So are Prometheus and rclone, if they are on the PATH.
// There is no systemd and no SSH server, so `systemctl` and `scp` are substitutes.

import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { type Namespaces, whyNoNamespaces } from '../../../scripts/torture/namespaces.ts'
import { RCLONE } from './rclone.ts'

const CHECKOUT = resolve(import.meta.dirname, '../../..')
const PATH = '/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'
const COMMANDS_WITHIN_MS = 300_000
const NAMESPACES = ['--mount', '--uts', '--pid', '--mount-proc', '--kill-child']

/** The path of Prometheus, or an empty string. */
export const PROMETHEUS: string = spawnSync('sh', ['-c', 'command -v prometheus'], { encoding: 'utf8' }).stdout.trim()

/** Fills an empty folder with the machine's files. The Prometheus service is that of Debian's package, simplified. */
const INSTALL = String.raw`
  umask 022
  mkdir -p etc/{prometheus,ssl,systemd/system} opt/{checkout,quorate/node_modules} root usr/local/bin var/{backups,lib,log,tmp}
  ln -s /opt/checkout opt/quorate/node_modules/quorate
  chmod 1777 var/tmp
  for file in ld.so.cache ssl/openssl.cnf; do [[ ! -e /etc/$file ]] || cp /etc/$file etc/$file; done
  mkdir etc/alternatives && ln -s "$(readlink -f "$(command -v awk)")" etc/alternatives/awk
  printf '%s\n' root:x:0:0::/:/bin/sh prometheus:x:100:100::/:/bin/false >etc/passwd
  printf '%s\n' root:x:0: prometheus:x:100: >etc/group
  echo 'hosts: files' >etc/nsswitch.conf
  echo 'USERGROUPS_ENAB yes' >etc/login.defs
  printf '%s\n' '127.0.0.1 localhost' "$HOSTS" >etc/hosts
  printf '%s\n' [Service] User=prometheus StateDirectory=prometheus StateDirectoryMode=700 \
    'ExecStart=prometheus --config.file=/etc/prometheus/prometheus.yml --storage.tsdb.path=/var/lib/prometheus' \
    >etc/systemd/system/prometheus.service
  cd usr/local/bin
  touch node prometheus rclone
  cp "$CHECKOUT/test/system/integration/systemctl.sh" systemctl
  printf '%s\n' '#!/bin/sh' 'exec node /opt/checkout/src/main.ts "$@"' >quorate
  printf '%s\n' '#!/bin/sh' 'exec cp "$1" "$2" "$MACHINES/$(echo "$3" | tr -d :)"' >scp
  chmod +x *
`

/** The machine's first process. It ends with its input, so the machine does not outlive the test's process. */
const BOOT = String.raw`
  hostname "$NAME"
  mount --bind -o ro "$CHECKOUT" opt/checkout
  [[ ! -e $MACHINES/src ]] || mount --bind -o ro "$MACHINES/src" opt/checkout/src
  mount --bind -o ro "$NODE" usr/local/bin/node
  [[ -z $PROMETHEUS ]] || mount --bind -o ro "$PROMETHEUS" usr/local/bin/prometheus
  [[ -z $RCLONE ]] || mount --bind -o ro "$RCLONE" usr/local/bin/rclone
  for folder in etc opt usr/local var; do mount --no-mtab --rbind $folder /$folder; done
  mount --no-mtab -t tmpfs none /run
  [[ ! -e /etc/systemd/enabled ]] || xargs -n 1 systemctl start </etc/systemd/enabled
  echo booted
  cat
`

export class Machine {
  readonly name: string
  readonly address: string
  readonly #disk: string
  readonly #startedBy: readonly string[]
  readonly #env: NodeJS.ProcessEnv
  #power: ChildProcess | null = null

  /**
   * `folder` holds the files of all machines, and `names[index]` is the name of this one. If the folder has a `src`,
   * that replaces the checkout's.
   */
  constructor(folder: string, network: Namespaces, names: readonly string[], index: number) {
    this.name = names[index] ?? ''
    this.address = network.hostOf(index)
    this.#disk = join(folder, this.name)
    this.#startedBy = network.startedBy(index)
    this.#env = { PATH, HOME: join(this.#disk, 'root'), TMPDIR: '/var/tmp', MACHINES: folder }
    const HOSTS = names.map((name, other) => `${network.hostOf(other)} ${name}`).join('\n')
    const script = `mkdir -m 755 ${this.name} && cd ${this.name}\n${INSTALL}`
    const env = { PATH, CHECKOUT, HOSTS }
    const { status, stderr } = spawnSync('bash', ['-ec', script], { cwd: folder, env, encoding: 'utf8' })
    if (status !== 0) throw new Error(`${this.name} could not be installed: ${stderr}`)
  }

  /** Starts the machine and its enabled services. */
  async boot(): Promise<void> {
    const [program, ...args] = [...this.#startedBy, 'unshare', ...NAMESPACES, 'bash', '-ec', BOOT]
    const env = { ...this.#env, NAME: this.name, NODE: process.execPath, CHECKOUT, PROMETHEUS, RCLONE }
    const power = spawn(program, args, { cwd: this.#disk, env })
    this.#power = power
    power.once('exit', () => (this.#power = null))
    let errors = ''
    power.stderr.on('data', (chunk: Buffer) => (errors += chunk.toString()))
    await new Promise((booted, failed) => {
      power.stdout.once('data', booted)
      power.once('close', () => failed(new Error(`${this.name} did not boot: ${errors}`)))
    })
  }

  /** The kernel sends SIGKILL to every process of the machine when its first process dies. */
  async kill(): Promise<void> {
    if (this.#power?.kill('SIGKILL')) await once(this.#power, 'close')
  }

  /**
   * Runs commands in Bash and returns their output, or throws at the first one that fails. Exported variables and the
   * working directory carry over to the next call, as in one shell.
   */
  async run(commands: string): Promise<string> {
    // The id of a process that has ended may belong to another one, outside the machine.
    if (this.#power === null) throw new Error(`${this.name} is not running`)
    const ns = `/proc/${this.#power.pid}/ns`
    const enter = [`--mount=${ns}/mnt`, `--net=${ns}/net`, `--uts=${ns}/uts`, `--pid=${ns}/pid_for_children`]
    const script = `cd; [[ ! -e /run/shell ]] || { . /run/shell; cd "$PWD"; }
      ${commands}
      (($? == 0))
      export -p >/run/shell.$$ && mv /run/shell.$$ /run/shell`
    const options = { env: this.#env, timeout: COMMANDS_WITHIN_MS, killSignal: 'SIGKILL' } as const
    try {
      return (await promisify(execFile)('nsenter', [...enter, 'bash', '--norc', '-ec', script], options)).stdout
    } catch (cause) {
      throw new Error(`A command failed on ${this.name}. Its logs end with:\n${this.#logTails()}`, { cause })
    }
  }

  read(path: string): string {
    return readFileSync(join(this.#disk, path), 'utf8')
  }

  #logTails(): string {
    const logs = readdirSync(join(this.#disk, 'var/log')).filter((name) => name.endsWith('.service'))
    return logs.map((name) => this.read(`/var/log/${name}`).slice(-3000)).join('\n')
  }
}

/** Returns why no machine can be imitated here, or null. */
export function whyNoMachines(): string | null {
  const why = whyNoNamespaces()
  if (why !== null) return why
  const trial = 'for tool in curl hostname nsenter openssl setpriv useradd; do type $tool; done'
  const options = { env: { PATH }, encoding: 'utf8' } as const
  const { status, stderr, error } = spawnSync('unshare', [...NAMESPACES, 'bash', '-ec', trial], options)
  return status === 0 ? null : (error?.message ?? stderr.trim())
}
