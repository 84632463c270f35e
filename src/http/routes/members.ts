// The routes that change who is a member: somebody leaves, is gone, weighs more or less; and what that would come to. Decides what such a
// change may say; how it comes about is the node's business. Invariant: 200 means that the change is begun and will be carried out.

import type {} from '@fastify/swagger'
import type { FastifyInstance, FastifyReply } from 'fastify'
import { type Static, type TSchema, Type } from 'typebox'
import type { Change } from '../../core/membership/changes.ts'
import type { NodeApi } from '../../node/api.ts'
import { COMMON_PROBLEMS, jsonDoc, problemDocs } from '../docs.ts'
import { problemOfMembers, unknownMember } from '../failures.ts'
import { sendJson } from '../json-reply.ts'
import { type ProblemCode, Refusal, sendProblem } from '../problems.ts'
import { MemberPlanJson } from '../status-schemas.ts'
import { quoted } from '../wording.ts'

// These are the rules of --name, --zone and --weight.
const NAME = '[A-Za-z0-9][A-Za-z0-9._-]{0,62}'
const NAME_RULE = '1 to 63 letters, digits, ".", "_" or "-", with a letter or digit first'
const newName = { pattern: `^${NAME}$`, 'x-expected': NAME_RULE }
const weight = Type.Number({ minimum: 0.01, maximum: 100, description: 'Twice the weight, twice the data.' })
const zone = Type.String({
  pattern: `^(?:${NAME})?$`,
  'x-expected': NAME_RULE,
  description: 'The failure domain. Empty: none.',
})
/** Of an existing member. Any other name is 404. */
const name = Type.String({ minLength: 1, maxLength: 63 })
const only = { additionalProperties: false }
/** Where keys would lie is computed in one go. */
const listOf = <T extends TSchema>(item: T): Type.TOptional<Type.TArray<T>> =>
  Type.Optional(Type.Array(item, { maxItems: 100 }))
const attributes = { weight: Type.Optional(weight), zone: Type.Optional(Type.Union([zone, Type.Null()])) }

const planBody = Type.Object(
  {
    join: listOf(Type.Object({ name: Type.String(newName), ...attributes }, only)),
    leave: listOf(name),
    remove: listOf(name),
    replace: listOf(Type.Object({ name, with: Type.String(newName) }, only)),
    set: listOf(Type.Object({ name, ...attributes }, only)),
  },
  only,
)
const force = Type.Optional(Type.Boolean())
const removeBody = Type.Union([Type.Object({ force }, only), Type.Null()])
const leaveBody = Type.Union([
  Type.Object({ name: Type.Optional(Type.String({ description: 'Whom it is meant for, to be sure.' })) }, only),
  Type.Null(),
])
const replacement = Type.String({
  ...newName,
  description: 'The node that takes its place: started now or later, with `--join`.',
})
const replaceBody = Type.Object({ with: replacement, force }, only)
const attributesBody = Type.Object(attributes, only)
const MemberPath: TSchema = Type.Object({ member: name })

interface OfMember {
  Params: { readonly member: string }
}

const BODY_PROBLEMS: readonly ProblemCode[] = [
  'bad-body',
  'unknown-property',
  'unsupported-media-type',
  'unsupported-encoding',
  'unknown-member',
]

export function memberRoutes(app: FastifyInstance, node: NodeApi): void {
  const schema = (operationId: string, summary: string, ...problems: readonly ProblemCode[]): object => ({
    tags: ['cluster'],
    operationId,
    summary,
    response: {
      200: jsonDoc('What moves: homes of partitions, by member.', MemberPlanJson),
      ...problemDocs(...COMMON_PROBLEMS, 'not-ready', ...BODY_PROBLEMS, ...problems),
    },
  })
  const change = async (reply: FastifyReply, changes: readonly Change[], isMade: boolean): Promise<FastifyReply> => {
    const outcome = await node.changeMembers(changes, isMade)
    return outcome.type === 'ok' ? sendJson(reply, outcome.plan) : sendProblem(reply, problemOfMembers(outcome))
  }

  /** What is not said stays as it is, or as it was asked to become. */
  const setting = (member: string, { weight, zone }: Static<typeof attributesBody>): Change => {
    const known = node.cluster().members.find((one) => one.name === member)
    if (!known) throw unknownMember(member)
    return {
      type: 'set',
      name: member,
      weight: weight ?? known.weight,
      zone: (zone === undefined ? known.zone : zone) ?? '',
    }
  }

  /** Who is not in reach can hand over nothing. */
  const replacing = (member: string, replacement: string, isForced: boolean): Change => {
    const { members, change: inProgress } = node.cluster()
    const place = members.find((one) => one.name === member)
    if (!place) throw unknownMember(member)
    if (members.some((one) => one.name === replacement) && inProgress?.joining.includes(replacement) !== true)
      throw new Refusal(
        'member-exists',
        `${replacement} is already a member and holds data; name a new node, or let ${member} leave or remove it without a replacement`,
      )
    const isGone = place.status === 'unreachable' && place.reachableFrom !== 'others'
    return isGone
      ? { type: 'remove', name: member, isForced, replacement }
      : { type: 'leave', name: member, replacement }
  }

  app.post<{ Body: Static<typeof planBody> }>(
    '/v1/cluster/plan',
    {
      schema: {
        ...schema('planMembers', 'Says what changes of members would come to; changes nothing', 'member-exists'),
        body: planBody,
      },
    },
    ({ body: { join = [], leave = [], remove = [], replace = [], set = [] } }, reply) => {
      const changes: Change[] = [
        ...join.map(({ name, weight = 1, zone }) => ({ type: 'join', name, weight, zone: zone ?? '' }) as const),
        ...leave.map((member) => ({ type: 'leave', name: member }) as const),
        ...remove.map((member) => ({ type: 'remove', name: member, isForced: true }) as const),
        ...replace.map(({ name: member, with: replacement }) => replacing(member, replacement, true)),
        ...set.map(({ name, ...reported }) => setting(name, reported)),
      ]
      return change(reply, changes, false)
    },
  )
  app.post<{ Body: Static<typeof leaveBody> }>(
    '/v1/cluster/leave',
    {
      schema: {
        ...schema('leaveCluster', 'This node hands over what it holds, then leaves and ends', 'quorum-at-risk'),
        body: leaveBody,
      },
    },
    ({ body }, reply) => {
      // An address may be another node's: each machine has its own 127.0.0.1.
      if (body?.name !== undefined && body.name !== node.name)
        throw new Refusal(
          'unknown-member',
          `this is ${node.name}, not ${quoted(body.name)}; send the request to the node that is to leave`,
        )
      return change(reply, [{ type: 'leave', name: node.name }], true)
    },
  )
  app.post<OfMember & { Body: Static<typeof removeBody> }>(
    '/v1/cluster/members/:member/remove',
    {
      schema: {
        ...schema('removeMember', 'Gives up a member that is gone for good, with what only it had', 'quorum-at-risk'),
        params: MemberPath,
        body: removeBody,
      },
    },
    ({ params: { member }, body }, reply) =>
      change(reply, [{ type: 'remove', name: member, isForced: body?.force === true }], true),
  )
  app.post<OfMember & { Body: Static<typeof replaceBody> }>(
    '/v1/cluster/members/:member/replace',
    {
      schema: {
        ...schema(
          'replaceMember',
          'A newcomer takes over what a member holds; the member leaves, or is given up if it is not in reach',
          'quorum-at-risk',
          'member-exists',
        ),
        params: MemberPath,
        body: replaceBody,
      },
    },
    ({ params: { member }, body }, reply) => change(reply, [replacing(member, body.with, body.force === true)], true),
  )
  app.patch<OfMember & { Body: Static<typeof attributesBody> }>(
    '/v1/cluster/members/:member',
    {
      schema: {
        ...schema('setMember', 'Changes how much data a member holds, or its zone'),
        params: MemberPath,
        body: attributesBody,
      },
    },
    ({ params: { member }, body }, reply) => change(reply, [setting(member, body)], true),
  )
}
