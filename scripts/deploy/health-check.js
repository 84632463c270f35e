// The image's health check. It passes once the members in the container are alive and have replayed their write-ahead
// logs, so that peers can reach them. It must not wait until they have joined: Swarm adds a task to DNS only once it is
// healthy, so the initial members would never find each other.
//
// With several processes, the shared port leads to any one member, so each member is asked at its own port too. A
// closed port is no reason to restart the container while another one answers: that member has left, or the supervisor
// is about to restart it.
/// <reference types="node" />

import { availableParallelism } from 'node:os'

// The check sends nothing secret and stays on loopback, so it accepts any certificate.
process.env['NODE_TLS_REJECT_UNAUTHORIZED'] = '0'
const signal = AbortSignal.timeout(9000)

/**
 * Like the node, this skips quotes and ignores the tcp:// URL of a Kubernetes service link.
 * @param {string} variable
 */
function numberIn(variable) {
  const digits = /^[^0-9a-z]*([0-9]+)/i.exec(process.env[variable] ?? '')?.[1]
  return digits === undefined ? null : Number(digits)
}

/**
 * @param {number} port
 * @returns {Promise<'recovered' | 'unhealthy' | 'closed'>}
 */
async function ask(port, scheme = 'http') {
  try {
    const health = await (await fetch(`${scheme}://127.0.0.1:${port}/healthz`, { signal })).text()
    if (health.includes('"tls-required"')) return await ask(port, 'https')
    return health.includes('"recovered":true') ? 'recovered' : 'unhealthy'
  } catch {
    return signal.aborted ? 'unhealthy' : 'closed'
  }
}

const shared = numberIn('QUORATE_PORT') ?? 7480
const isAuto = /auto/i.test(process.env['QUORATE_PROCESSES'] ?? '')
const processes = isAuto ? availableParallelism() : (numberIn('QUORATE_PROCESSES') ?? 1)
const own = Array.from({ length: processes > 1 ? processes : 0 }, (_, index) => {
  const port = shared + 2 * (index + 1)
  return ['QUORATE_RESP_PORT', 'QUORATE_SENTINEL_PORT'].map(numberIn).includes(port) ? port + 1 : port
})
const answers = await Promise.all([shared, ...own].map((port) => ask(port)))
process.exit(answers.includes('recovered') && !answers.includes('unhealthy') ? 0 : 1)
