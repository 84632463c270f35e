// Doubts about addresses that are well formed, but at which nodes cannot reach each other. Without a warning, such a
// setting looks like a broken network.

import { type Address, parseAddress } from '../address.ts'
import { sourceOf } from '../diagnostics.ts'
import type { Settings } from '../settings.ts'
import { standsForNoValue } from '../stray-syntax.ts'
import type { Doubt, Reading } from './doubt.ts'

const WILDCARD = /^(?:::ffff:)?[0.:]+$/
const LOOPBACK = /^(?:localhost$|127\.|[0:]+:0*1$|::ffff:127\.)/i

export function addressDoubts({ settings, winners }: Reading): Doubt[] {
  const doubts = winners.flatMap((candidate): Doubt[] => {
    const { name, address: role } = candidate.setting
    const source = sourceOf(candidate)
    if (role === 'listen' && /^[1-9]\d*$/.test(String(settings[name]))) {
      const advice = `Give the port with ${name === 'host' ? '--port' : '--peer-port'}, or write host:port.`
      return [{ message: `${source} is a number, which is read as a host.`, advice, isFinding: false }]
    }
    if (role !== 'peer') return []
    const flaw = addressesOf([settings[name]].flat())
      .map((address) => flawOf(address, settings))
      .find((one) => one !== null)
    if (flaw === undefined) return []
    const advice =
      name === 'advertise'
        ? 'Write the name or address at which other nodes reach this one, or remove the setting, and restart the node.'
        : 'Write the host and the peer port of a member, as in db1:7481.'
    // A node finds the members through any one address of --join that works.
    return [{ message: `${source} ${flaw}.`, advice, isFinding: name === 'advertise' }]
  })
  return [...doubts, ...loopbackDoubts(settings)]
}

function addressesOf(values: readonly unknown[]): Address[] {
  return values.flatMap((value) => (typeof value === 'string' ? (parseAddress(value) ?? []) : []))
}

function flawOf({ host, port }: Address, settings: Settings): string | null {
  if (WILDCARD.test(host))
    return `names ${host}, which stands for every interface to listen on, and leads to no other machine`
  if (/^\d{1,5}$/.test(host)) return 'has a number without a host, which is read as a host and not as a port'
  if (standsForNoValue(host) || /^(?:auto|true)$/i.test(host)) return 'has a word that is read as the name of a host'
  if (port === 0) return 'names port 0, which nothing can connect to'
  if (port === settings.port && port !== settings.peerPort)
    return `names ${port}, the port for clients, where the port for other nodes belongs`
  return null
}

/** It is no finding, because a name in `join` may stand for this machine, and a proxy may forward to loopback. */
function loopbackDoubts({ join, peerHost, advertise }: Settings): Doubt[] {
  if (addressesOf(join).every(({ host }) => LOOPBACK.test(host) || WILDCARD.test(host))) return []
  const isListening = LOOPBACK.test(peerHost)
  if (!isListening && !addressesOf([advertise]).some(({ host }) => LOOPBACK.test(host))) return []
  const what = isListening ? 'listens for other nodes on' : 'advertises'
  const flag = isListening ? '--peer-host to 0.0.0.0 or' : '--advertise'
  return [
    {
      message: `This node joins other hosts, but ${what} a loopback address, which only this machine can reach.`,
      advice: `Set ${flag} to an address that the other nodes can reach.`,
      isFinding: false,
    },
  ]
}
