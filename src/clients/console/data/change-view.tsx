// The latest changes of a bucket, from long polls of its feed. It keeps a bounded number of short rows, and skips ahead
// when the bucket changes faster than anyone could read.

import { useRef } from 'preact/hooks'
import { ApiError, request, segment } from '../api/http.ts'
import type { Settings } from '../api/types.ts'
import { useLoad } from '../state/hooks.ts'
import { hrefOf } from '../state/route.ts'
import { Card, Empty, Failure, IconButton, Loading, Status, Table } from '../ui/parts.tsx'
import { Visible } from '../ui/text.tsx'
import { type Configure, TurnOn } from './turn-on.tsx'

const ROWS_MAX = 100
const PREVIEW_CHARS_MAX = 80
const WAIT_SECONDS = 20
const PAUSE_MS = 250
const RETRY_MS = 2000
/** What the button sets `changesSeconds` to. */
const HOUR_SECONDS = 3600

interface Change {
  readonly key: string
  /** Absent if the key was deleted. */
  readonly siblings?: readonly { readonly contentType: string; readonly text?: string }[]
}

interface Page {
  readonly changes: readonly Change[]
  readonly cursor: string
  readonly more: boolean
}

interface Row {
  readonly key: string
  readonly seenAt: string
  /** Null if the key was deleted. */
  readonly preview: string | null
}

interface Position {
  /** Null until the feed has been asked where it is now. */
  readonly cursor: string | null
  /** Newest first. */
  readonly rows: readonly Row[]
  readonly hasSkipped: boolean
}

interface Props {
  readonly bucket: string
  readonly settings: Settings
  readonly configure: Configure
  readonly onClose: () => void
}

export function ChangeView({ bucket, settings, configure, onClose }: Props) {
  return (
    <Card title="Live changes" actions={<IconButton icon="close" label="Close the live changes" onClick={onClose} />}>
      {(settings.changesSeconds ?? 0) > 0 ? (
        <Changes bucket={bucket} />
      ) : settings.eviction ? (
        <Empty title="A cache has no change feed">It evicts keys without a trace, which a feed would miss.</Empty>
      ) : (
        <Empty title="This bucket has no change feed">
          A feed lets consumers be away for an hour, and keeps deleted keys in memory for up to two.{' '}
          <TurnOn changes={{ changesSeconds: HOUR_SECONDS }} label="Turn the feed on" configure={configure} />
        </Empty>
      )}
    </Card>
  )
}

function Changes({ bucket }: { readonly bucket: string }) {
  const position = useRef<Position>({ cursor: null, rows: [], hasSkipped: false })
  const hasFailed = useRef(false)
  const { value, error } = useLoad(
    async (signal): Promise<Position> => {
      // After a failure it does not wait, so that the error goes away as soon as the node answers.
      const mayWait = position.current.cursor !== null && !hasFailed.current
      return (position.current = await advance(bucket, position.current, mayWait ? WAIT_SECONDS : 0, signal))
    },
    [bucket],
    (loaded) => (loaded === undefined ? RETRY_MS : PAUSE_MS),
  )
  hasFailed.current = error !== undefined
  return (
    <>
      <Failure error={error} />
      {!value && !error && <Loading what="the feed" />}
      {value?.rows.length === 0 && <Empty title="Waiting for changes">Writes and deletes will appear here.</Empty>}
      {value && value.rows.length > 0 && (
        <div class="changes">
          <Table label="Changes" head={['Seen', 'Key', 'Value']}>
            <tbody>
              {value.rows.map(({ key, seenAt, preview }) => (
                <tr>
                  <td>{seenAt}</td>
                  <td class="mono">
                    <a href={hrefOf({ screen: 'data', bucket, key })}>
                      <Visible text={key} />
                    </a>
                  </td>
                  <td>{preview === null ? <Status tone="idle">Deleted</Status> : <Visible text={preview} />}</td>
                </tr>
              ))}
            </tbody>
          </Table>
        </div>
      )}
      {value?.hasSkipped && (
        <small>Some changes were skipped, because there were too many or the feed restarted.</small>
      )}
    </>
  )
}

async function advance(bucket: string, from: Position, wait: number, signal: AbortSignal): Promise<Position> {
  const json = { cursor: from.cursor ?? 'now', limit: ROWS_MAX, wait }
  try {
    const page = await request<Page>(`v1/changes/${segment(bucket)}`, { method: 'POST', json, signal })
    const isBehind = page.more && page.changes.length === ROWS_MAX
    const rows = [...page.changes.map(rowOf).reverse(), ...from.rows].slice(0, ROWS_MAX)
    return { cursor: isBehind ? null : page.cursor, rows, hasSkipped: from.hasSkipped || isBehind }
  } catch (error) {
    if (error instanceof ApiError && error.code === 'cursor-expired') return { ...from, cursor: null, hasSkipped: true }
    throw error
  }
}

function rowOf({ key, siblings = [] }: Change): Row {
  const [seenAt, [first]] = [new Date().toLocaleTimeString(), siblings]
  if (first === undefined) return { key, seenAt, preview: null }
  const text = siblings.length > 1 ? `(${siblings.length} siblings)` : (first.text ?? `(${first.contentType})`)
  return { key, seenAt, preview: text.length > PREVIEW_CHARS_MAX ? `${text.slice(0, PREVIEW_CHARS_MAX)}…` : text }
}
