// A node's ports that serve no HTTP API, for one test.

import { onTestFinished } from 'vitest'
import { NODE_EVENT_LOOP } from '../../src/server/http/guards/overload.ts'
import { SocketTransport } from '../../src/server/io/socket-transport.ts'
import { createRespServer } from '../../src/server/resp/server.ts'
import { AccessControl } from '../../src/server/service/access-control.ts'
import { Admission } from '../../src/server/service/admission.ts'
import { RedisCounters } from '../../src/support/telemetry/traffic.ts'
import { startNode } from '../server/http/in-memory-node.ts'
import { recordingLogger } from './recording-logger.ts'

export async function peerPortUrl(): Promise<string> {
  const listener = await new SocketTransport().listen('127.0.0.1:0', () => {})
  onTestFinished(() => listener.close())
  return `http://${listener.address}`
}

export async function redisPortUrl(): Promise<string> {
  const server = await createRespServer({
    node: await startNode(),
    admission: new Admission(NODE_EVENT_LOOP),
    limits: {},
    hosts: ['127.0.0.1'],
    port: 0,
    logger: recordingLogger(),
    counters: new RedisCounters(),
    access: new AccessControl(null),
    databases: [],
    isMultiLoose: false,
    tls: null,
  })
  onTestFinished(() => server.close(0))
  return `http://127.0.0.1:${server.port}`
}
