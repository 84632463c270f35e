// Intercepts what a command does to the world outside its process: its requests, and its changes of a directory.

import fs, { type FileHandle } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { Endpoint } from '../../../../../src/clients/client/routing/endpoint.ts'
import type { HttpRequest } from '../../../../../src/clients/client/transport/http.ts'

export type Reply = Awaited<ReturnType<Endpoint['send']>>

/** Each method decides whether and when the call is carried out. */
export interface Interceptor {
  request(request: HttpRequest, send: () => Promise<Reply>): Promise<Reply>
  changeDirectory<Result>(change: () => Promise<Result>): Promise<Result>
  /** Gets the files that the command opens for writing, because one that dies cannot close them. */
  readonly files: FileHandle[]
}

/** The operation `get` in the MessagePack of a batch. */
const PACKED_GET = Buffer.from('\xA2op\xA3get', 'latin1')

/** No command mixes reads and writes in one batch. */
export function effectOf({ method, path, body }: HttpRequest): 'reads-keys' | 'writes' | 'other' {
  if (method === 'GET') return path.startsWith('/v1/kv/') ? 'reads-keys' : 'other'
  if (/^\/v1\/(snapshots|changes)/.test(path)) return 'other'
  return Buffer.from(body ?? '').includes(PACKED_GET) ? 'reads-keys' : 'writes'
}

type Method = (this: unknown, ...args: unknown[]) => Promise<unknown>

const CHANGES_BY_PATH = ['appendFile', 'copyFile', 'link', 'mkdir', 'rename', 'rm', 'rmdir', 'unlink', 'writeFile']
const CHANGES_BY_HANDLE = ['appendFile', 'truncate', 'write', 'writeFile', 'writev']

/** Until the result is disposed of, the calls go to the interceptor that `current` returns, if there is one. */
export function interceptCalls(directory: string, current: () => Interceptor | undefined): Disposable {
  const restorers = new DisposableStack()
  restorers.defer(syncBuiltinESMExports)
  const change = (call: () => Promise<unknown>): Promise<unknown> => current()?.changeDirectory(call) ?? call()
  const isInside = (path: unknown): boolean => String(path).startsWith(directory)

  for (const name of CHANGES_BY_PATH)
    restorers.defer(wrap(fs, name, (call, args) => (isInside(args[0]) ? change(() => call(...args)) : call(...args))))
  restorers.defer(
    wrap(fs, 'open', async (open, [path, flags = 'r', mode]) => {
      if (!isInside(path) || flags === 'r') return await open(path, flags, mode)
      return await change(async () => {
        const handle = (await open(path, flags, mode)) as FileHandle
        current()?.files.push(handle)
        for (const name of CHANGES_BY_HANDLE) wrap(handle, name, (call, args) => change(() => call(...args)))
        return handle
      })
    }),
  )
  syncBuiltinESMExports()

  restorers.defer(
    wrap(Endpoint.prototype, 'send', (send, [given, timeoutMs, signal]) => {
      const interceptor = current()
      // The probes of the client have no signal. They change nothing, and their number depends on real time.
      if (interceptor === undefined || signal === undefined) return send(given, timeoutMs, signal)
      const request = given as HttpRequest
      // A node delays a request of low priority on a real timer.
      const { priority: _priority, ...headers } = request.headers ?? {}
      return interceptor.request(request, () => send({ ...request, headers }, timeoutMs, signal) as Promise<Reply>)
    }),
  )
  return restorers
}

/** Returns the function that puts the method back. Unlike a spy, the wrapper does not keep its calls in memory. */
function wrap(owner: object, name: string, wrapper: (call: Method, args: unknown[]) => Promise<unknown>): () => void {
  const original = Reflect.get(owner, name) as Method
  Reflect.set(owner, name, function (this: unknown, ...args: unknown[]) {
    return wrapper(original.bind(this), args)
  })
  return () => void Reflect.set(owner, name, original)
}
