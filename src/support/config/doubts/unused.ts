// Doubts about settings that have no effect: another source overrides them, the node does not read a variable of that
// name, or they depend on a setting that is missing.

import { resolve } from 'node:path'
import { shownPath, sourceOf } from '../diagnostics.ts'
import { quote } from '../messages.ts'
import { editDistance } from '../../spelling/match.ts'
import { parseValue } from '../parse-value.ts'
import { SETTINGS, type SettingName } from '../settings.ts'
import type { Candidate } from '../sources.ts'
import { type Doubt, type Reading, ROTATE_SECRET } from './doubt.ts'

/** The settings that decide where a node's data is and which member of which cluster it is. */
const OF_DATA_OR_MEMBERS: readonly string[] = ['data', 'memory', 'name', 'join', 'expect', 'advertise', 'config']

/** What to consider before a setting begins to take effect on a node that has run without it. */
const CAUTIONS: Partial<Record<SettingName | 'config', string>> = {
  data: 'If the node has data, stop it and move the data there first.',
  name: 'A node that has data must keep its present name, so remove the variable there.',
  memory: 'The node then starts without its present data.',
  secret: ROTATE_SECRET,
}

interface StorageChoice {
  readonly candidate: Candidate
  /** An absolute path, or null for memory. */
  readonly directory: string | null
  /** The directory as a message shows it, or `memory`. */
  readonly place: string
}

export function unusedDoubts(reading: Reading): Doubt[] {
  return [
    ...overriddenStorage(reading),
    ...repeatedFields(reading),
    ...misspelledVariables(reading),
    ...withoutEffect(reading),
  ]
}

/** The image's command has `--data`, so a container overrides the variable without its user writing any flag. */
function overriddenStorage({ settings, candidates, workingDirectory }: Reading): Doubt[] {
  const choices = candidates.flatMap((candidate): StorageChoice[] => {
    const value = parseValue(candidate.setting, candidate.given)
    const { name } = candidate.setting
    if (name === 'memory' && value === true) return [{ candidate, directory: null, place: 'memory' }]
    if (name !== 'data' || typeof value !== 'string') return []
    const directory = resolve(workingDirectory, value)
    return [{ candidate, directory, place: shownPath(directory, candidate, candidates) }]
  })
  const used = settings.data === null ? null : resolve(workingDirectory, settings.data)
  const flag = choices.find(({ candidate }) => candidate.provenance.source === 'flag')
  const other = choices.find(({ candidate }) => candidate.provenance.source !== 'flag')
  if (flag === undefined || other === undefined || other.directory === used) return []
  const [winner, loser] = [sourceOf(flag.candidate), sourceOf(other.candidate)]
  const move = used !== null && other.directory !== null ? 'stop the node and move the data there first. Then ' : ''
  const loss = move === '' ? ' The node then starts without its present data.' : ''
  return [
    {
      message: `${winner} overrides ${loser}, so the data is in ${flag.place} and not in ${other.place}.`,
      advice:
        `If that is right, remove ${loser}. To use ${other.place}, ${move}start the node without ${winner}; ` +
        `in the image, make "start" the whole command.${loss}`,
      isFinding: other.directory !== null,
    },
  ]
}

function repeatedFields({ winners }: Reading): Doubt[] {
  return winners
    .filter(({ isRepeated }) => isRepeated)
    .map((candidate) => ({
      message: `${sourceOf(candidate)} is given more than once, and only the last value counts.`,
      advice: 'Remove the earlier ones.',
      isFinding: false,
    }))
}

/** A name that does start with `QUORATE_` is refused if it is unknown. */
function misspelledVariables({ env }: Reading): Doubt[] {
  const variables = new Map<string, SettingName | 'config'>([
    ['QUORATE_CONFIG', 'config'],
    ...SETTINGS.flatMap(({ env: variable, name }) => [[variable, name] as const, [`${variable}_FILE`, name] as const]),
  ])
  return Object.keys(env).flatMap((given) => {
    if (given.startsWith('QUORATE_') || !env[given]) return []
    const [, prefix = '', rest = ''] =
      /^[\s"'-]*(?:(?:EXPORT|SET)\s+)?([A-Z]+)[_.-]([\w.-]+)[\s"']*$/.exec(given.toUpperCase()) ?? []
    const meant = `QUORATE_${rest.replace(/[.-]/g, '_')}`
    const name = variables.get(meant)
    if (name === undefined || env[meant] || editDistance(prefix, 'QUORATE') > 1) return []
    const message = `The variable ${quote(given)} has no effect, because its name is not exactly ${meant}.`
    const advice = `Correct the name. ${CAUTIONS[name] ?? ''}`.trim()
    return [{ message, advice, isFinding: OF_DATA_OR_MEMBERS.includes(name) }]
  })
}

function withoutEffect({ settings, env }: Reading): Doubt[] {
  const doubts: Doubt[] = []
  const seed = env['QUORATE_SEED']
  if (seed) {
    doubts.push({
      message: 'QUORATE_SEED has no effect on a node.',
      advice: 'Give the peer addresses of seed nodes in QUORATE_JOIN, or remove the variable.',
      // A number is the seed of a random generator.
      isFinding: settings.join.length === 0 && !/^\d+$/.test(seed),
    })
  }
  const token = ['QUORATE_TOKEN', 'QUORATE_TOKEN_FILE'].find((name) => env[name])
  if (token !== undefined && settings.authFile === null) {
    doubts.push({
      message: `${token} is only for commands that call a node, so this node asks for no token.`,
      advice: 'To require tokens, run "quorate token create" and name its file in QUORATE_AUTH_FILE.',
      isFinding: false,
    })
  }
  if (settings.hostsMin !== null && settings.removeAfter === null) {
    doubts.push({
      message: '--hosts-min has no effect without --remove-after.',
      advice: 'Set both, or neither. To form a cluster of several nodes, use --expect.',
      isFinding: false,
    })
  }
  return doubts
}
