// The keys of a bucket, by prefix, and those of an ordered bucket as folders. It holds one page at a time, so the size of
// the bucket does not matter.

import { useState } from 'preact/hooks'
import { namesInOrder } from '../../../core/key-order.ts'
import { ApiError, request, segment } from '../api/http.ts'
import type { Mode } from '../api/types.ts'
import { useDebounced, useLoad, useOnChange } from '../state/hooks.ts'
import { go, hrefOf } from '../state/route.ts'
import { Dialog, Form, Segments, TextField } from '../ui/form.tsx'
import { byName, counted } from '../ui/format.ts'
import { Icon } from '../ui/icon.tsx'
import { LinkList } from '../ui/link-list.tsx'
import { Button, Card, Empty, Failure, ListActions, Loading } from '../ui/parts.tsx'
import { Visible } from '../ui/text.tsx'
import { DeletePrefixDialog } from './delete-prefix.tsx'
import { DELIMITER, enclosingFolder, FolderPath } from './folder-path.tsx'
import { type Configure, TurnOn } from './turn-on.tsx'

const PAGE_KEYS = 100
/** The node may return a short page while more keys follow. This many requests try to fill one. */
const REQUESTS_MAX = 10

interface Page {
  /** The keys and the folders, in order. */
  readonly keys: readonly string[]
  readonly folders: ReadonlySet<string>
  readonly cursor: string | null
  readonly more: boolean
}

interface NodePage extends Pick<Page, 'cursor' | 'more'> {
  readonly keys: readonly string[]
  readonly prefixes?: readonly string[]
}

interface Props {
  readonly bucket: string
  readonly mode: Mode
  /** The folder that the address names, or that of the open key. Empty unless the bucket is ordered. */
  readonly folder: string
  readonly current: string | undefined
  readonly isWritable: boolean
  readonly isOrdered: boolean
  readonly configure: Configure
  /** The list is loaded again when this changes. */
  readonly writes: number
  /** The list begins again at its first page when this changes. */
  readonly resets: number
  readonly onPrefixDeleted: (prefix: string) => void
}

export function KeyList(props: Props) {
  const { bucket, mode, folder, current, isWritable, isOrdered, configure, writes, resets, onPrefixDeleted } = props
  const [typed, setTyped] = useState(folder)
  const settled = useDebounced(typed)
  const prefix = typed === folder ? folder : settled
  // To open a key that the typed prefix has found must not change the list.
  useOnChange(folder, () => enclosingFolder(typed) !== folder && setTyped(folder))
  const [direction, setDirection] = useState<'Ascending' | 'Descending'>('Ascending')
  const order = isOrdered ? (direction === 'Ascending' ? 'asc' : 'desc') : null
  // A cursor belongs to its prefix and order.
  const listing = `${resets} ${order} ${prefix}`
  const [paging, setPaging] = useState({ listing, cursors: [] as string[] })
  const [isLenient, setLenient] = useState(false)
  const [newKey, setNewKey] = useState<string | null>(null)
  const [prefixToDelete, setPrefixToDelete] = useState<string | null>(null)
  if (paging.listing !== listing) setPaging({ listing, cursors: [] })
  const cursors = paging.listing === listing ? paging.cursors : []
  const {
    value: page,
    error,
    reload,
  } = useLoad(
    (signal) => readPage(bucket, prefix, order, cursors.at(-1) ?? null, isLenient, signal),
    [listing, cursors.at(-1), isLenient, writes],
  )
  const open = (key: string): void => {
    setNewKey(null)
    go({ screen: 'data', bucket, key })
  }
  const shownFolder = isOrdered ? enclosingFolder(prefix) : ''
  const links = (page?.keys ?? []).map((name) => {
    // A key may have the name of its own folder.
    const text = <Visible text={name.slice(shownFolder.length) || name} />
    if (!page?.folders.has(name))
      return { href: hrefOf({ screen: 'data', bucket, key: name }), isCurrent: name === current, content: text }
    return {
      href: hrefOf({ screen: 'data', bucket, folder: name }),
      isCurrent: false,
      content: (
        <span class="folder">
          <Icon name="folder" />
          {text}
        </span>
      ),
      onClick: () => setTyped(name),
    }
  })
  const create = isWritable ? () => setNewKey(typed) : undefined
  return (
    <Card title="Keys" actions={<ListActions noun="key" onReload={reload} onCreate={create} />}>
      <Form onSubmit={() => typed !== '' && open(typed)}>
        <input
          type="search"
          aria-label="Key prefix"
          placeholder="Prefix, or a key and Enter"
          autocapitalize="off"
          spellcheck={false}
          value={typed}
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
      </Form>
      {isWritable && typed !== '' && (
        <Button class="danger" onClick={() => setPrefixToDelete(typed)}>
          Delete by prefix…
        </Button>
      )}
      {isOrdered && (
        <Segments label="Order" options={['Ascending', 'Descending']} value={direction} onChange={setDirection} />
      )}
      {shownFolder !== '' && <FolderPath bucket={bucket} folder={shownFolder} onOpen={setTyped} />}
      <Failure error={error} retry={reload}>
        {error instanceof ApiError && error.code === 'quorum-not-met' && !isLenient && (
          <Button class="link" onClick={() => setLenient(true)}>
            List from one replica
          </Button>
        )}
      </Failure>
      {!page && !error && <Loading what="keys" />}
      {page?.keys.length === 0 && (
        <Empty
          title={
            page.more || cursors.length > 0
              ? 'No keys on this page'
              : prefix
                ? 'No key has this prefix'
                : 'This bucket is empty'
          }
        />
      )}
      <LinkList links={links} isMono />
      {page?.more || cursors.length > 0 ? (
        <div class="row spread">
          <Button disabled={cursors.length === 0} onClick={() => setPaging({ listing, cursors: cursors.slice(0, -1) })}>
            Previous
          </Button>
          <span class="note">Page {cursors.length + 1}</span>
          <Button
            disabled={page?.more === false}
            onClick={() => page?.cursor && setPaging({ listing, cursors: [...cursors, page.cursor] })}
          >
            Next
          </Button>
        </div>
      ) : (
        page && page.keys.length > 0 && <small>{countOf(page)}</small>
      )}
      {!isOrdered && page && (page.keys.length > 0 || page.more) && (
        <small>
          Keys come in hash order, so each page is sorted only in itself. An index in memory lists them in order and as
          folders. <TurnOn changes={{ ordered: true }} label="Turn the index on" configure={configure} />
        </small>
      )}
      {isLenient && <small>Listed from one replica, so recent writes may be missing.</small>}
      {prefixToDelete !== null && (
        <DeletePrefixDialog
          bucket={bucket}
          mode={mode}
          prefix={prefixToDelete}
          onClose={() => setPrefixToDelete(null)}
          onDeleted={() => {
            setPaging({ listing, cursors: [] })
            onPrefixDeleted(prefixToDelete)
          }}
        />
      )}
      {newKey !== null && (
        <Dialog title="New key" onClose={() => setNewKey(null)}>
          <Form onSubmit={() => open(newKey)}>
            <TextField
              label="Key"
              value={newKey}
              onChange={setNewKey}
              required
              autofocus
              hint="Any text of up to 1024 bytes."
            />
            <footer>
              <button class="primary">Continue</button>
            </footer>
          </Form>
        </Dialog>
      )}
    </Card>
  )
}

function countOf({ keys, folders }: Page): string {
  const keyCount = counted(keys.length - folders.size, 'key')
  return folders.size === 0 ? keyCount : `${keyCount} and ${counted(folders.size, 'folder')}`
}

async function readPage(
  bucket: string,
  prefix: string,
  order: 'asc' | 'desc' | null,
  from: string | null,
  isLenient: boolean,
  signal: AbortSignal,
): Promise<Page> {
  let page: Page = { keys: [], folders: new Set(), cursor: from, more: true }
  for (let requests = 0; page.more && page.keys.length < PAGE_KEYS && requests < REQUESTS_MAX; requests++) {
    const query = [
      `limit=${PAGE_KEYS - page.keys.length}`,
      ...(prefix === '' ? [] : [`prefix=${encodeURIComponent(prefix.toWellFormed())}`]),
      ...(order === null ? [] : [`order=${order}`, `delimiter=${DELIMITER}`]),
      ...(page.cursor === null ? [] : [`cursor=${encodeURIComponent(page.cursor)}`]),
      ...(isLenient ? ['r=1'] : []),
    ]
    const next = await request<NodePage>(`v1/kv/${segment(bucket)}?${query.join('&')}`, { signal })
    const { keys, prefixes = [] } = next
    const names = namesInOrder(keys, prefixes, order ?? undefined)
    page = { ...next, keys: [...page.keys, ...names], folders: new Set([...page.folders, ...prefixes]) }
  }
  return order === null ? { ...page, keys: page.keys.toSorted(byName) } : page
}
