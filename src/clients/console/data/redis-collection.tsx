// A Redis hash, set or sorted set as a table. It is stored as a JSON array, which `key-commands/model/collections.ts` describes.

import { useMemo, useState } from 'preact/hooks'
import { SearchField } from '../ui/form.tsx'
import { counted, formatCount } from '../ui/format.ts'
import { Table } from '../ui/parts.tsx'
import { Visible } from '../ui/text.tsx'
import type { RedisCollection, RedisItem } from './redis-types.ts'

const SHOWN_MAX = 100
const CELL_CHARS_MAX = 2000
/** A shorter table needs no filter. */
const FILTERED_MIN = 11

export function RedisCollectionView({ collection: { type, rows } }: { collection: RedisCollection }) {
  const [filter, setFilter] = useState('')
  const matching = useMemo(() => rows.filter(([member]) => textOf(member).includes(filter)), [rows, filter])
  return (
    <>
      <div class="row spread">
        <h3>{`A Redis ${type.name} with ${counted(rows.length, type.noun)}`}</h3>
        {rows.length >= FILTERED_MIN && (
          <SearchField label="Filter" class="short" value={filter} onChange={setFilter} />
        )}
      </div>
      <div class="collection">
        <Table label={`Redis ${type.name}`} head={type.columns}>
          <tbody>
            {matching.slice(0, SHOWN_MAX).map((row) => (
              <tr>
                {row.map((item) => (
                  <Cell item={item} />
                ))}
              </tr>
            ))}
          </tbody>
        </Table>
      </div>
      {matching.length > SHOWN_MAX && (
        <small>{formatCount(matching.length - SHOWN_MAX)} more. Filter to find them.</small>
      )}
    </>
  )
}

function Cell({ item }: { item: RedisItem }) {
  const text = textOf(item)
  return (
    <td class="mono">
      <Visible text={text.length > CELL_CHARS_MAX ? `${text.slice(0, CELL_CHARS_MAX)}…` : text} />
      {typeof item === 'object' && <small>binary, in base64</small>}
    </td>
  )
}

function textOf(item: RedisItem): string {
  return typeof item === 'object' ? item.base64 : String(item)
}
