// Harnesses that feed a whole `PeerLink` through a fake connection: `stranger` before the handshake, and `link` after
// it.

import { Impairment } from '../../../src/dynamo/link/impairment.ts'
import { joinFrames } from '../../harness/peer-frames.ts'
import { LinkCounters } from '../../../src/dynamo/link/counters.ts'
import { AdaptiveTimeout } from '../../../src/dynamo/link/adaptive-timeout.ts'
import { PeerLink } from '../../../src/dynamo/link/peer-link.ts'
import { DEFAULT_LINK_SETTINGS, type LinkEnvironment } from '../../../src/dynamo/link/settings.ts'
import { PauseDetector } from '../../../src/dynamo/link/pause-detector.ts'
import { SlowMembers } from '../../../src/dynamo/link/slow-members.ts'
import type { Clock } from '../../../src/support/ports/clock.ts'
import type { Connection } from '../../../src/support/ports/transport.ts'
import { encodeFrame, FRAME_CODEC } from '../../../src/server/node/peer-protocol.ts'
import { type HelloFrame, PROTOCOL_VERSION } from '../../../src/support/protocol/messages.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'
import { about, type Harness, harness, honest, assertProperty } from '../harness.ts'
import { chunksOf, resealedStream, streamGrammar } from './frame-harnesses.ts'

export const clock: Clock = { now: () => 1000, monotonic: () => 1000, after: () => ({ cancel: () => {} }) }
const random = { bytes: (length: number) => new Uint8Array(length), next: () => 0.5 }

function hello(name: string, nonce: number): HelloFrame {
  return {
    type: 'hello',
    version: PROTOCOL_VERSION,
    name,
    to: null,
    storage: `storage-of-${name}`,
    peerAddress: `${name}:1`,
    clientAddress: `${name}:2`,
    clusterId: null,
    clusterName: 'test',
    nonce: new Uint8Array(24).fill(nonce),
    table: new Uint8Array(0),
  }
}

const greeting = Buffer.from(
  joinFrames([encodeFrame(hello('peer', 2)), encodeFrame({ type: 'proof', proof: new Uint8Array(0) })]),
)

interface Met {
  readonly handled: number
  readonly closed: string | null
  readonly admitted: boolean
  readonly reportedAfterClose: boolean
}

function meet(bytes: Buffer, greets: boolean): Met {
  let handled = 0
  let admitted = false
  let closed: string | null = null
  let isGone = false
  let reportedAfterClose = false
  const connection: Connection = {
    remote: 'fake connection',
    pendingBytes: 0,
    write: () => {
      reportedAfterClose ||= isGone
      return true
    },
    close: () => (isGone = true),
    pause: () => {},
    resume: () => {},
    onData: () => {},
    onDrain: () => {},
    onClose: () => {},
  }
  const environment: LinkEnvironment = {
    clock,
    random,
    codec: FRAME_CODEC,
    logger: SILENT_LOGGER,
    schedule: (flush) => flush(),
    settings: DEFAULT_LINK_SETTINGS,
    counters: new LinkCounters(),
    impairment: new Impairment(clock, random),
    secrets: [],
    pauseDetector: new PauseDetector(1, 1000),
    slowMembers: new SlowMembers(DEFAULT_LINK_SETTINGS.heartbeatMs),
    adaptiveTimeoutFor: () => new AdaptiveTimeout(1),
    hooks: {
      localHello: () => hello('me', 1),
      admit: () => ({ accept: true }),
      onHello: () => (admitted = true),
      onGoodbye: () => {},
      handler: () => {
        handled++
        return { type: 'refused', reason: 'not-serving', correction: null }
      },
      onClockSample: () => {},
      hybridTime: () => 1000,
      observeTime: () => {},
      synced: () => 0,
      isUnwritable: () => false,
      isCatchingUp: () => false,
      hasCallers: () => false,
      onSynced: () => {},
      digests: () => ({ members: 'm', settings: 's' }),
      onHeartbeatDigests: () => {},
      gossipFor: () => null,
      onGossip: () => {},
      onSuspect: () => {},
      members: () => [],
    },
  }
  const link = new PeerLink(environment, connection, 'acceptor', null, hello('me', 1), 'open', {
    onOpen: () => {},
    onRefused: () => {},
    onSilenceChanged: () => {},
    onClosed: (_link, reason) => (closed = reason),
  })
  if (greets) connection.onData(greeting)
  for (const chunk of chunksOf(bytes)) if (!isGone) connection.onData(chunk)
  if (closed === null) link.close('closing', 'over')
  return { handled, closed, admitted, reportedAfterClose }
}

function linkHarness(name: string, greets: boolean): Harness {
  return harness<Met>({
    name,
    grammar: streamGrammar,
    samples: async () => [...(await honest(streamGrammar, 30)), greeting],
    reseal: resealedStream,
    reservedBytes: DEFAULT_LINK_SETTINGS[greets ? 'frameBytesMax' : 'greetingBytesMax'],
    // Nothing may throw: bad input at most closes the link.
    isDeclared: () => false,
    read: (bytes) => meet(bytes, greets),
    check: ({ handled, admitted, reportedAfterClose }) => {
      assertProperty(admitted || handled === 0, 'a request was handled before the peer was admitted')
      assertProperty(!reportedAfterClose, 'the link wrote to a closed connection')
    },
    kindOf: ({ handled, closed, admitted }) =>
      `${admitted ? 'admitted' : 'not admitted'}, ${about(handled)} handled, ${closed ?? 'open'}`,
  })
}

export const LINK_HARNESSES: readonly Harness[] = [linkHarness('link', true), linkHarness('stranger', false)]
