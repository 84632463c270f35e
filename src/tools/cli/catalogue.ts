// The table of commands. Each command's module is loaded only when that command runs.

import type { Command } from 'commander'
import type { CommandIo } from './terminal/command-io.ts'

/** Declares a command's arguments and options, and what it does. */
export type Register = (command: Command, io: CommandIo) => void

export interface CatalogueEntry {
  readonly name: string
  readonly summary: string
  readonly group: string
  readonly load: () => Promise<{ readonly register: Register }>
}

/** The heading under which `help` itself is listed. */
export const OTHER_COMMANDS = 'Other commands:'

/** The commands under each heading of `--help`. */
const GROUPS: Readonly<Record<string, readonly Omit<CatalogueEntry, 'group'>[]>> = {
  'Node commands:': [
    { name: 'dev', summary: 'run a local cluster of several nodes', load: () => import('./commands/dev.ts') },
    { name: 'start', summary: 'run one node', load: () => import('./commands/start.ts') },
    {
      name: 'config',
      summary: 'show the effective settings and their sources',
      load: () => import('./commands/config.ts'),
    },
  ],
  'Key commands:': [
    { name: 'get', summary: 'read a key', load: () => import('./commands/get.ts') },
    { name: 'put', summary: 'write a key', load: () => import('./commands/put.ts') },
    { name: 'delete', summary: 'delete keys, by name or by prefix', load: () => import('./commands/delete.ts') },
    { name: 'touch', summary: 'change the expiry of a key', load: () => import('./commands/touch.ts') },
    { name: 'incr', summary: 'add to a counter', load: () => import('./commands/incr.ts') },
    { name: 'update', summary: 'change a set or a map', load: () => import('./commands/update.ts') },
    { name: 'lock', summary: 'run a command while holding a lock', load: () => import('./commands/lock.ts') },
    { name: 'keys', summary: 'list the keys of a bucket', load: () => import('./commands/keys.ts') },
    { name: 'watch', summary: 'print the changes of a key or a bucket', load: () => import('./commands/watch.ts') },
  ],
  'Cluster commands:': [
    { name: 'bucket', summary: 'show, configure, clear or delete buckets', load: () => import('./commands/bucket.ts') },
    { name: 'cluster', summary: 'show or change the cluster membership', load: () => import('./commands/cluster.ts') },
    { name: 'ring', summary: 'show the ring, or which nodes store a key', load: () => import('./commands/ring.ts') },
    {
      name: 'repair',
      summary: 'run anti-entropy now, or show its status',
      load: () => import('./commands/repair.ts'),
    },
    {
      name: 'hints',
      summary: 'show the hints that the members hold for each other',
      load: () => import('./commands/hints.ts'),
    },
    { name: 'hot-keys', summary: 'show the most requested keys', load: () => import('./commands/hot-keys.ts') },
    { name: 'callers', summary: 'show who loads the cluster most', load: () => import('./commands/callers.ts') },
    { name: 'token', summary: 'create, list or revoke access tokens', load: () => import('./commands/token.ts') },
  ],
  'Data transfer commands:': [
    {
      name: 'import',
      summary: 'load a JSON or CSV file, or a Redis database',
      load: () => import('./commands/import.ts'),
    },
    { name: 'export', summary: 'write a bucket as JSON Lines', load: () => import('./commands/export.ts') },
    { name: 'backup', summary: 'save all buckets and their settings', load: () => import('./commands/backup.ts') },
    { name: 'restore', summary: 'check a backup and load it', load: () => import('./commands/restore.ts') },
    { name: 'archive', summary: 'keep a backup of every minute', load: () => import('./commands/archive.ts') },
    { name: 'history', summary: 'show what changed in an archive', load: () => import('./commands/history.ts') },
    { name: 'undo', summary: 'put back what changed in a stretch of time', load: () => import('./commands/undo.ts') },
    {
      name: 'mirror',
      summary: 'copy a live bucket to another cluster or bucket',
      load: () => import('./commands/mirror.ts'),
    },
  ],
  'Planning and testing commands:': [
    {
      name: 'plan-capacity',
      summary: 'estimate how many nodes a workload needs',
      load: () => import('./commands/plan-capacity.ts'),
    },
    {
      name: 'bench',
      summary: 'measure the throughput and latency of a running cluster',
      load: () => import('./commands/bench.ts'),
    },
    {
      name: 'simulate',
      summary: 'test a merge function under simulated faults',
      load: () => import('./commands/simulate.ts'),
    },
  ],
  [OTHER_COMMANDS]: [
    {
      name: 'completion',
      summary: 'print a completion script for bash, zsh or fish',
      load: async () => ({ register: (await import('./commands/completion.ts')).registerFor(COMMANDS) }),
    },
    { name: 'version', summary: 'show the version', load: () => import('./commands/version.ts') },
  ],
}

export const COMMANDS: readonly CatalogueEntry[] = Object.entries(GROUPS).flatMap(([group, entries]) =>
  entries.map((entry) => ({ ...entry, group })),
)

/** Returns the first word that names a command. Only global options and their values can precede it. */
export function commandOf(argv: readonly string[]): string | undefined {
  return argv.find((word) => COMMANDS.some(({ name }) => name === word))
}

/** The commands that never change a cluster or a file. */
const READING = [
  'get',
  'keys',
  'watch',
  'ring',
  'hints',
  'hot-keys',
  'callers',
  'history',
  'plan-capacity',
  'simulate',
  'config',
  'completion',
  'version',
]

/** Whether the parsed command, or subcommand, may change a cluster or a file. True for a command not named here. */
export function changesSomething(name: string, parsed: Command): boolean {
  const has = (...options: string[]): boolean => options.some((option) => parsed.getOptionValue(option) !== undefined)
  switch (name) {
    case 'bucket':
      return parsed.args.length > 1 || has('preset', 'clear', 'delete') || (has('apply') && !has('dryRun'))
    case 'cluster':
    case 'token':
      return !['status', 'ok-to-stop', 'plan', 'list'].includes(parsed.name())
    case 'repair':
      return !has('status')
    case 'restore':
      return !has('dryRun', 'verify')
    case 'export':
    case 'backup':
      return (parsed.args[0] ?? '-') !== '-'
    case 'start':
      // The parent has decided to run this node, as a test does under `npm publish --dry-run`.
      return !has('withParent', 'member')
    default:
      return !READING.includes(name) && !has('dryRun')
  }
}
