// Shows the plan of a membership change, and starts the change once the user confirms that plan.

import { useState } from 'preact/hooks'
import { request, segment } from '../api/http.ts'
import type { Member, Plan } from '../api/types.ts'
import { MemberName } from '../overview/member-state.tsx'
import type { Polled } from '../state/feed.ts'
import { useAction, useDebounced, useLoad } from '../state/hooks.ts'
import { CheckField, Dialog, Form, Submit, TextField } from '../ui/form.tsx'
import { byName, counted, formatBytes, formatCount, formatShare, listed, subject, sum } from '../ui/format.ts'
import { Bar, Empty, Failure, Loading, Notice, Table } from '../ui/parts.tsx'

export interface Change {
  readonly kind: 'leave' | 'remove' | 'replace' | 'weight'
  readonly member: Member
}

interface Props {
  readonly change: Change
  readonly polled: Polled
  readonly onClose: () => void
  readonly onStarted: () => void
}

export function ChangeDialog({ change: { kind, member }, polled, onClose, onStarted }: Props) {
  const { name } = member
  const joining = polled.cluster.change?.joining.find((other) => other !== name)
  const isRunning = polled.cluster.members.some(
    (one) => one.name === name && ['here', 'others'].includes(one.reachableFrom),
  )
  // A member that is replaced leaves if it is running, and is removed otherwise.
  const isRemoval = kind === 'remove' || (kind === 'replace' && !isRunning)
  const [typed, setTyped] = useState(kind === 'weight' ? String(member.weight) : (joining ?? ''))
  const [confirmation, setConfirmation] = useState('')
  const [isForced, setForced] = useState(false)
  const action = useAction()
  const planned = useDebounced(typed)
  const weight = Number(planned)
  const replacement = planned.trim()
  const isValid = weight >= 0.01 && weight <= 100
  const isPlannable = kind === 'weight' ? isValid && weight !== member.weight : kind !== 'replace' || replacement !== ''
  // A plan depends on who is a member, with which weight, and who is reachable.
  const layout = polled.cluster.members.map((one) => `${one.name} ${one.weight} ${one.status === 'unreachable'}`).join()
  const plan = useLoad(
    async (signal) => {
      const json =
        kind === 'weight'
          ? { set: [{ name, weight }] }
          : { [kind]: [kind === 'replace' ? { name, with: replacement } : name] }
      return isPlannable ? request<Plan>('v1/cluster/plan', { method: 'POST', json, signal }) : null
    },
    [planned, layout, isRemoval],
  )
  const needsForce = isRemoval && plan.value?.needsForce === true
  // A running member can hand off its data, so its removal is never forced.
  const mayForce = needsForce && !isRunning
  const isConfirmed = !isRemoval || (confirmation === name && (!needsForce || (mayForce && isForced)))
  const lacksRoom = plan.value?.lacksRoom ?? []
  const needsRoom = (kind === 'leave' || kind === 'weight') && lacksRoom.length > 0
  const isReady = Boolean(plan.value) && typed === planned && isConfirmed && (!needsRoom || isForced) && !action.isBusy
  const setsOff = plan.value?.setsOff ?? []
  const removed = [
    ...(isRemoval ? [name] : []),
    ...setsOff.filter(({ change }) => change === 'remove').map((one) => one.member),
  ]
  const blocking = polled.cluster.members
    .filter((one) => one.status === 'unreachable' && !removed.includes(one.name))
    .map((one) => one.name)

  const start = async (): Promise<void> => {
    const path = `v1/cluster/members/${segment(name)}`
    const json = { ...(kind === 'replace' && { with: replacement }), ...((needsForce || needsRoom) && { force: true }) }
    if (kind === 'weight') await request(path, { method: 'PATCH', json: { ...json, weight } })
    else await request(`${path}/${kind}`, { method: 'POST', json })
    onStarted()
  }
  const title = {
    leave: `Let ${name} leave`,
    remove: `Remove ${name}`,
    replace: `Replace ${name}`,
    weight: `Change the weight of ${name}`,
  }[kind]
  return (
    <Dialog title={title} onClose={onClose}>
      <Form onSubmit={() => isReady && action.run(start)}>
        {kind === 'weight' && (
          <TextField
            label="Weight"
            value={typed}
            onChange={setTyped}
            autofocus
            hint="From 0.01 to 100. Twice the weight means twice the data."
          />
        )}
        {kind === 'replace' && (
          <>
            <p>
              {isRunning
                ? `${name} hands off its partitions to a new node, and then its process exits.`
                : `A new node rebuilds the replicas of ${name}. Writes that only ${name} holds are lost.`}
            </p>
            <TextField
              label="Name of the new node"
              value={typed}
              onChange={setTyped}
              autofocus
              hint="Start it with --join after you confirm, unless it is joining already."
            />
          </>
        )}
        {kind === 'leave' && <p>{name} hands off its data to the other members, and then its process exits.</p>}
        {kind === 'remove' && (
          <p>The other members rebuild the replicas of {name}. Writes that only it holds are lost.</p>
        )}
        {kind !== 'weight' && name === polled.node && !polled.isShared && (
          <Notice tone="warn">{name} serves this page, so you will have to open the console on another member.</Notice>
        )}
        {kind === 'remove' && isRunning && (
          <Notice tone="warn">{`${name} is still running. Let it leave instead${polled.cluster.change ? ' once the running change has ended' : ''}, so that it hands off its data.`}</Notice>
        )}
        <Failure error={plan.error} retry={plan.reload} />
        {plan.value === undefined && !plan.error && <Loading what="the plan" />}
        {plan.value === null && kind === 'replace' && <Empty title="Enter a name to see the plan" />}
        {plan.value === null && kind === 'weight' && (
          <Empty title={isValid ? 'Enter another weight to see the plan' : 'A weight is a number from 0.01 to 100'} />
        )}
        {plan.value && <PlanView plan={plan.value} polled={polled} />}
        {setsOff.map((one) => (
          <Notice key={one.member} tone="warn">
            {`This also carries out the pending replacement of ${one.member}, which ${one.change === 'remove' ? 'is removed without a handover' : 'hands over its data and leaves'}.`}
          </Notice>
        ))}
        {plan.value && blocking.length > 0 && (
          <Notice tone="warn">
            {subject(blocking, 'is', 'are')} unreachable. The change cannot finish until every member is back or has
            been removed.
          </Notice>
        )}
        {lacksRoom.length > 0 && (
          <Notice tone={needsRoom ? 'bad' : 'warn'}>
            {`The data does not fit: ${listed(lacksRoom.map(shortageInWords))}. A full member refuses writes and holds up the change. Add that much, delete data, or add a node, in the same zone if there are zones.`}
          </Notice>
        )}
        {needsRoom && (
          <CheckField
            label="Go ahead without room"
            hint="I accept that writes may be refused until the members have room."
            value={isForced}
            onChange={setForced}
          />
        )}
        {mayForce && (
          <CheckField
            label="Force the removal"
            hint="The missing members cannot be started again, and I accept the loss of the data that only they have."
            value={isForced}
            onChange={setForced}
          />
        )}
        {isRemoval && <TextField label={`Type ${name} to confirm`} value={confirmation} onChange={setConfirmation} />}
        <Submit action={action} onCancel={onClose} isDanger={isRemoval} isReady={isReady}>
          {action.isBusy ? 'Starting…' : 'Confirm and start'}
        </Submit>
      </Form>
    </Dialog>
  )
}

function shortageInWords({ member, resource, bytes }: Plan['lacksRoom'][number]): string {
  return `${member} lacks about ${formatBytes(bytes)} of ${resource === 'disk' ? 'disk space' : 'memory'}`
}

function PlanView({ plan, polled }: { plan: Plan; polled: Polled }) {
  const most = Math.max(1, ...plan.members.flatMap(({ before, after }) => [before, after]))
  const dropped = sum(plan.members.map(({ before, after }) => before - after))
  return (
    <section class="stack" aria-label="Plan">
      <h3>{`${formatCount(plan.homesMoved)} of ${counted(plan.homes, 'partition replica')} will move (${formatShare(plan.homesMoved, plan.homes)})`}</h3>
      {plan.replicationFactors.length > 1 && (
        <p class="note">
          {`The replicas are summed over the replication factors that buckets use: ${listed(plan.replicationFactors.map(String))}.`}
        </p>
      )}
      <Table label="Partition replicas by member" head={['Member', '>Now', '>After', '>Change', 'Share after']}>
        <tbody>
          {plan.members
            .toSorted((a, b) => byName(a.name, b.name))
            .map(({ name, before, after }) => (
              <tr key={name}>
                <th scope="row">
                  <MemberName polled={polled} name={name} />
                </th>
                <td class="number">{formatCount(before)}</td>
                <td class="number">{formatCount(after)}</td>
                <td class="number">
                  {after === before ? '' : `${after > before ? '+' : '−'}${formatCount(Math.abs(after - before))}`}
                </td>
                <td class="wide">
                  <Bar share={after / most} label={`Share of ${name} after the change`} />
                </td>
              </tr>
            ))}
        </tbody>
      </Table>
      {dropped > 0 && (
        <Notice tone="warn">
          Fewer members will be left than a bucket has replicas, so its keys will have fewer copies.
        </Notice>
      )}
      {plan.quorumsAtRisk > 0 ? (
        <Notice tone="bad">{`Without ${listed(plan.away)}, ${counted(plan.quorumsAtRisk, 'partition')} would have too few replicas, and acknowledged writes may be lost.`}</Notice>
      ) : (
        <Notice tone="ok">Every partition keeps its quorum during the change.</Notice>
      )}
    </section>
  )
}
