// The image's health check. It passes once the members in the container are alive and have replayed their write-ahead
// logs, so that peers can reach them. It must not wait until they have joined: Swarm adds a task to DNS only once it is
// healthy, so the initial members would never find each other.
//
// With several processes, the shared port leads to any one member, so each member is asked at its own port too. A
// closed port is no reason to restart the container while another one answers: that member has left, or the supervisor
// is about to restart it.
//
// The check runs every few seconds, so it reads its few settings without loading the node's code. It need not validate
// them, because a node with a wrong setting does not start. It cannot find a node on port 0, or see flags that a wrapper
// script passes without `exec`.
/// <reference types="node" />
/// <reference lib="es2023" />

import { readFileSync } from 'node:fs'
import { isIPv6 } from 'node:net'
import { availableParallelism } from 'node:os'
import { text as textOf } from 'node:stream/consumers'
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js'

/** @typedef {(name: string) => string} Source Takes the name of a flag, and returns its value or an empty string. */

const signal = AbortSignal.timeout(9000)
const args = startArguments()
const configFile = fromFlags('config') || fromEnvironment('config')
const config = /** @type {Record<string, string | number | null>} */ (configFile ? JSON.parse(read(configFile)) : {})
/** In order of precedence. */
const sources = [fromFlags, fromEnvironment, fromConfig]

/** The arguments of the container's command, if that is `start`. An init process has them among its own. */
function startArguments() {
  try {
    const words = readFileSync('/proc/1/cmdline', 'utf8').split('\0')
    const start = words.findIndex((word, index) => /(main\.js|quorate)$/.test(word) && words[index + 1] === 'start')
    return start === -1 ? [] : words.slice(start + 2)
  } catch {
    return []
  }
}

/** @type {Source} */
function fromFlags(name) {
  const words = args.flatMap((word) => /^(--[^=]+)=(.*)$/.exec(word)?.slice(1) ?? word)
  return unquote(words.findLast((_, index) => words[index - 1] === `--${name}`))
}

/** @type {Source} */
function fromEnvironment(name) {
  const variable = `QUORATE_${name.toUpperCase().replaceAll('-', '_')}`
  const file = unquote(process.env[`${variable}_FILE`])
  const value = unquote(file ? read(file) : process.env[variable])
  const isKubernetesServiceLink = name.endsWith('port') && value.includes('://')
  return isKubernetesServiceLink ? '' : value
}

/** @type {Source} */
function fromConfig(name) {
  const key = name.replace(/-./g, (pair) => pair.slice(1).toUpperCase())
  return unquote(String(config[key] ?? ''))
}

/** @param {string} file */
function read(file) {
  return legacyHookDecode(readFileSync(file))
}

function unquote(text = '') {
  return text.replace(/^[\s"']+|[\s"']+$/g, '')
}

/** @param {string} name */
function setting(name) {
  return sources.map((source) => source(name)).find(Boolean) ?? ''
}

/** @param {string} address */
function split(address) {
  const authority = address.replace(/^\w+:\/\/|\/$/g, '')
  if (isIPv6(authority)) return { host: authority, port: '' }
  const [, host = '', port = ''] = /^\[?(.*?)\]?(?::(\d+))?$/.exec(authority) ?? []
  return { host, port }
}

/**
 * An address such as `a:9000` also sets the port, with the precedence of its own source.
 * @param {string} hostName
 * @param {string} portName
 * @param {number} portDefault
 */
function listener(hostName, portName, portDefault) {
  const { host, port } = split(setting(hostName))
  const hostSource = sources.find((source) => source(hostName) !== '')
  const ports = sources.map((source) => source(portName) || (source === hostSource ? port : ''))
  const isWildcard = /^[0.:]*$/.test(host)
  return { host: isWildcard ? '127.0.0.1' : host, port: Number(ports.find(Boolean) ?? portDefault) }
}

/**
 * The members' own client ports, as `src/tools/cli/processes/plan.ts` assigns them.
 * @param {number} shared
 */
function memberPorts(shared) {
  const processes = /auto/i.test(setting('processes')) ? availableParallelism() : Number(setting('processes'))
  const peers = listener('peer-host', 'peer-port', 7481).port
  const taken = new Set([shared, peers, Number(setting('resp-port')), Number(setting('sentinel-port'))])
  const takeFrom = (/** @type {number} */ port) => {
    while (taken.has(port)) port++
    taken.add(port)
    return port
  }
  /** @type {number[]} */
  const ports = []
  if (processes <= 1) return ports
  for (let number = 1; number <= processes; number++) {
    ports.push(takeFrom(shared + 2 * number))
    if (number > 1) takeFrom(peers + 2 * number)
  }
  return ports
}

/**
 * @param {string} host
 * @param {number} port
 * @param {'http' | 'https'} scheme
 * @returns {Promise<'recovered' | 'unhealthy' | 'closed'>}
 */
async function ask(host, port, scheme = 'http') {
  // Only the global agent follows the environment's proxy. The check sends nothing secret, so any certificate will do.
  const options = { host, port, path: '/healthz', agent: false, rejectUnauthorized: false, signal }
  try {
    /** @type {import('node:http').IncomingMessage} */
    const response = await new Promise((resolve, reject) => {
      process.getBuiltinModule(scheme).get(options, resolve).on('error', reject)
    })
    const health = await textOf(response)
    if (health.includes('"tls-required"')) return await ask(host, port, 'https')
    if (health.includes('"recovered":true')) return 'recovered'
    console.log(`port ${port} of ${host} answers, but not as a node that has loaded its data`)
    return 'unhealthy'
  } catch (error) {
    console.log(`port ${port} of ${host} does not answer: ${String(error)}`)
    return signal.aborted ? 'unhealthy' : 'closed'
  }
}

const clients = listener('host', 'port', 7480)
const answers = await Promise.all([clients.port, ...memberPorts(clients.port)].map((port) => ask(clients.host, port)))
process.exit(answers.includes('recovered') && !answers.includes('unhealthy') ? 0 : 1)
