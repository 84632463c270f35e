// Keeps the revisions of atomic keys from falling when a backup is restored into another cluster. New revisions there start
// from the clock, and those of the source cluster may be ahead of the clock.

import { CLOCK_BALLOT_MAX } from '../../core/atomic/paxos.ts'
import { hybridFromMs } from '../../core/causality/hybrid-clock.ts'
import { expectJson, jsonBody } from '../answers.ts'
import { type CommandIo, warn } from '../command-io.ts'
import { CommandError } from '../exit-status.ts'
import { jsonObject, numberAt } from '../json-object.ts'
import type { BackupHeader } from './backup-format.ts'
import type { Connection } from './connection.ts'

const PATH = '/v1/revision-floor'

/** Null if the node is too old to say. */
export async function revisionFloorOf(connection: Connection): Promise<number | null> {
  return numberAt(jsonObject(jsonBody(await connection.ask(() => ({ method: 'GET', path: PATH })))), 'floor')
}

export async function raiseRevisions(connection: Connection, header: BackupHeader, io: CommandIo): Promise<void> {
  const { revisionFloor, clusterId, startedAt } = header
  if (revisionFloor === undefined || clusterId === connection.clusterId) return
  // The source cluster may have kept running since the backup, and its revisions rise as fast as its clock.
  const elapsedMs = Math.max(0, Date.now() - Date.parse(startedAt)) || 0
  const body = JSON.stringify({ floor: Math.min(revisionFloor + hybridFromMs(elapsedMs), CLOCK_BALLOT_MAX) })
  try {
    const headers = { 'content-type': 'application/json' }
    expectJson(await connection.send({ method: 'PUT', path: PATH, headers, body }), 'floor', false)
  } catch (error) {
    if (!(error instanceof CommandError)) throw error
    warn(io, `atomic keys may get lower revisions than they had, because PUT ${PATH} failed: ${error.message}`)
  }
}
