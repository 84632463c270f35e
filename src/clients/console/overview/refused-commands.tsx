// The Redis commands that the members have refused, which client libraries often hide from their applications.

import type { Polled } from '../state/feed.ts'
import { formatCount, listed, sum } from '../ui/format.ts'
import { Card, Table } from '../ui/parts.tsx'
import { Visible } from '../ui/text.tsx'

export function RefusedCommands({ polled }: { polled: Polled }) {
  const all = polled.reports.flatMap(({ name, refused = [] }) => refused.map((one) => ({ ...one, member: name })))
  const commands = [...new Set(all.map(({ command }) => command))].sort()
  if (commands.length === 0) return null
  return (
    <Card
      title="Refused Redis commands"
      note="Counted since each member started. A client library may hide these errors from its application."
    >
      <Table label="Refused Redis commands" head={['Command', 'Reason', 'Members', '>Count']}>
        <tbody>
          {commands.map((command) => {
            const same = all.filter((one) => one.command === command)
            return (
              <tr key={command}>
                <th scope="row" class="mono">
                  <Visible text={command} />
                </th>
                <td class="wide">
                  <Visible text={same[0]?.reason ?? ''} />
                </td>
                <td class="clip">{listed(same.map(({ member }) => member))}</td>
                <td class="number">{formatCount(sum(same.map(({ count }) => count)))}</td>
              </tr>
            )
          })}
        </tbody>
      </Table>
    </Card>
  )
}
