// Shows one version as text, JSON or hex, and a Redis collection also as a table. A large value is shown a part at a
// time, so its size does not matter.

import { useMemo, useState } from 'preact/hooks'
import { type Bytes, type KeyApi, type Version, WHOLE_BYTES_MAX } from '../api/keys.ts'
import { useAction, useLoad } from '../state/hooks.ts'
import { Segments } from '../ui/form.tsx'
import { formatBytes, formatCount, formatSpan, formatTime } from '../ui/format.ts'
import { Button, Empty, Failure, Loading } from '../ui/parts.tsx'
import { Visible, withEscapes } from '../ui/text.tsx'
import { bestFormat, type Format, FORMATS, hexDump, indented, isJson, textOf } from './bytes.ts'
import { RedisCollectionView } from './redis-collection.tsx'
import { redisCollectionOf } from './redis-types.ts'

const PART_BYTES = 32 * 1024

export function ValueView({ api, version, revision }: { api: KeyApi; version: Version; revision?: string | null }) {
  const [part, setPart] = useState(0)
  const [chosen, setChosen] = useState<Format | 'Table' | null>(null)
  const download = useAction()
  const known = version.content
  const loaded = useLoad(async () => {
    if (known && known.size <= WHOLE_BYTES_MAX) return known
    if (known && part === 0) return { ...known, head: known.head.subarray(0, PART_BYTES) }
    return api.content(version, { from: part * PART_BYTES, length: PART_BYTES })
  }, [part])
  const [size, setSize] = useState(known?.size)
  if (loaded.value && size === undefined) setSize(loaded.value.size)
  const bytes = loaded.value?.head
  const isPart = bytes === undefined || bytes.length !== size
  const best = useMemo(() => (bytes ? bestFormat(bytes, isPart) : 'Text'), [bytes, isPart])
  const collection = useMemo(() => (isPart ? null : redisCollectionOf(version.contentType, bytes)), [bytes, isPart])
  const formats = collection ? (['Table', ...FORMATS] as const) : FORMATS
  const format = chosen ?? (collection ? 'Table' : best)
  const shown = useMemo(() => {
    if (format === 'Table') return collection && <RedisCollectionView collection={collection} />
    return bytes && render(bytes, format, isPart, part * PART_BYTES)
  }, [bytes, format, isPart])
  const parts = Math.ceil((size ?? 0) / PART_BYTES)
  const save = async (): Promise<void> => saveAs(api.key, (await api.content(version)).head)
  return (
    <div class="stack tight">
      <div class="row spread">
        <Segments label="Format" options={formats} value={format} onChange={setChosen} />
        <Button class="quiet" disabled={download.isBusy} onClick={() => download.run(save)}>
          Download
        </Button>
      </div>
      <Failure error={loaded.error ?? download.error} />
      {shown ?? (!loaded.error && <Loading what="the value" />)}
      {isPart && parts > 1 && (
        <div class="row spread">
          <span class="note">{`Part ${formatCount(part + 1)} of ${formatCount(parts)}, ${formatBytes(PART_BYTES)} each`}</span>
          <div class="row">
            <Button disabled={part === 0} onClick={() => setPart(part - 1)}>
              Previous part
            </Button>
            <Button disabled={part === parts - 1} onClick={() => setPart(part + 1)}>
              Next part
            </Button>
          </div>
        </div>
      )}
      <Facts version={version} size={size} revision={revision} />
    </div>
  )
}

export function Facts({
  version,
  size,
  revision,
}: {
  version: Version
  size?: number | undefined
  revision?: string | null | undefined
}) {
  const { id, dot, contentType, contentEncoding, modifiedMs, expiresMs, meta } = version
  const facts = [
    ['Size', size === undefined ? null : formatBytes(size)],
    ['Type', contentType],
    ['Encoding', contentEncoding && `${contentEncoding}, shown as stored`],
    ['Written', formatTime(modifiedMs)],
    ['Expires', expiryInWords(expiresMs)],
    ['Version', dot ?? id],
    ['Revision', revision],
  ] as const
  const rows = [
    ...facts.filter(([, value]) => value),
    ...meta.map(([name, value]) => [`Meta: ${name}`, value] as const),
  ]
  return (
    <dl class="facts">
      {rows.map(([name, value]) => (
        <>
          <dt>{name}</dt>
          <dd>
            <Visible text={value ?? ''} />
          </dd>
        </>
      ))}
    </dl>
  )
}

export function expiryInWords(expiresMs: number | null): string {
  if (expiresMs === null) return 'Never'
  const leftMs = expiresMs - Date.now()
  return `${formatTime(expiresMs)}, ${leftMs > 0 ? `in ${formatSpan(leftMs)}` : 'so it has expired'}`
}

function render(bytes: Bytes, format: Format, isPart: boolean, offset: number) {
  if (bytes.length === 0) return <Empty title="The value is empty" />
  const text = format === 'Hex' ? hexDump(bytes, offset) : textOf(bytes, isPart)
  if (text === null) return <Empty title="The value is not UTF-8 text">View it as hex.</Empty>
  if (format === 'JSON' && isPart)
    return <Empty title="The value is too large to format">View it as text, or download it.</Empty>
  if (format === 'JSON' && !isJson(text)) return <Empty title="The value is not JSON">View it as text.</Empty>
  return (
    <pre class={format === 'Hex' ? 'value hex' : 'value'} tabIndex={0} role="group" aria-label="Value">
      {withEscapes(format === 'JSON' ? indented(text) : text)}
    </pre>
  )
}

/** The type is never the stored one, so that the browser saves the file instead of interpreting it. */
function saveAs(name: string, bytes: Bytes): void {
  const link = document.createElement('a')
  link.href = URL.createObjectURL(new Blob([bytes], { type: 'application/octet-stream' }))
  link.download = name
  link.click()
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000)
}
