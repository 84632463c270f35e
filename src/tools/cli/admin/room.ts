// Reads the shortages of room in a node's plan, and checks the leaves of several members together.

import { membersIn, roomRefusal, type Shortage } from '../../../core/removal/room.ts'
import { PROBLEM_TYPE_PREFIX } from '../../../clients/client/transport/http.ts'
import { CommandError, EXIT } from '../../command/exit-status.ts'
import { type JsonObject, numberAt, objectsAt, textAt } from '../../command/json-object.ts'
import { escapeText } from '../../command/text.ts'
import type { NodeClient } from '../connection/node-client.ts'

export function shortagesOf(plan: JsonObject): Shortage[] {
  return objectsAt(plan, 'lacksRoom').map((one) => ({
    member: textAt(one, 'member') ?? '?',
    resource: textAt(one, 'resource') === 'memory' ? 'memory' : 'disk',
    bytes: numberAt(one, 'bytes') ?? 0,
  }))
}

/** Throws if the members that stay have no room for the data of all those that leave. Returns false without a plan. */
export async function checkRoomForLeaves(node: NodeClient, leave: readonly string[]): Promise<boolean> {
  const plan = await node.askJson('POST', '/v1/cluster/plan', 'members', { json: { leave } }).catch(ignoreRefusal)
  if (plan === null) return false
  const shortages = shortagesOf(plan)
  if (shortages.length > 0) throw noRoom(shortages, node.isJson)
  return true
}

/** If the cause of a refused plan matters, the leave request reports it. */
function ignoreRefusal(error: unknown): null {
  if (error instanceof CommandError) return null
  throw error
}

/** The same error as for the refusal of a single leave by a node. */
function noRoom(lacksRoom: readonly Shortage[], isJson: boolean): CommandError {
  const [code, status, title] = ['no-room', 409, 'Some members have no room for the change']
  const detail = roomRefusal(lacksRoom)
  const problem = {
    type: PROBLEM_TYPE_PREFIX + code,
    title,
    status,
    code,
    detail,
    members: membersIn(lacksRoom),
    lacksRoom,
  }
  const message = `${title} (${status} ${code})\n  ${escapeText(detail)}`
  return new CommandError(message, EXIT.failed, isJson ? problem : undefined)
}
