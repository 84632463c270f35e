// Checks whether there is room for the leaves of several members together.

import { membersIn, roomRefusal, type Shortage } from '../../../core/removal/room.ts'
import { PROBLEM_TYPE_PREFIX } from '../../../clients/client/transport/http.ts'
import { CommandError, EXIT, ignoreFailure } from '../../command/exit-status.ts'
import { BODY } from '../../command/bodies.ts'
import { escapeText } from '../../command/text.ts'
import type { NodeClient } from '../connection/node-client.ts'

/** Throws if the members that stay have no room for the data of all those that leave. Returns false without a plan. */
export async function checkRoomForLeaves(node: NodeClient, leave: readonly string[]): Promise<boolean> {
  // If the cause of a refused plan matters, the leave request reports it.
  const plan = await node.askJson('POST', '/v1/cluster/plan', BODY.plan, { json: { leave } }).catch(ignoreFailure)
  if (plan === null) return false
  if (plan.lacksRoom.length > 0) throw noRoom(plan.lacksRoom, node.isJson)
  return true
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
