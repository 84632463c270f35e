// What all adapters share: the client, which is the caller's or their own, and a bucket that is created on first use.

import { checkOptions, CLIENT_OPTIONS } from '../client/arguments.ts'
import {
  type BucketChanges,
  type BucketSettings,
  type Client,
  type ClientOptions,
  createClient,
  InvalidRequestError,
} from '../client/index.ts'

export type Urls = string | URL | readonly (string | URL)[]

/** Give either `client`, or `url` with the options of `connect`. */
export interface ConnectionOptions extends ClientOptions {
  /** A client that the caller owns and closes. */
  readonly client?: Client | undefined
  /** One or more nodes, for a client that the adapter owns. */
  readonly url?: Urls | undefined
  readonly bucket?: string | undefined
  /** Settings for the bucket if it has to be created. An existing bucket keeps its own. */
  readonly settings?: BucketChanges | undefined
}

export interface BucketNeeds {
  /** The adapter's name, for error messages. */
  readonly adapter: string
  /** The options that the adapter has taken out, for error messages. */
  readonly ownOptions: readonly string[]
  readonly defaultBucket: string
  readonly defaultSettings: BucketChanges
  /** Says why the adapter cannot work in such a bucket, or returns null. */
  readonly whyUnusable: (settings: Partial<Pick<BucketSettings, 'conflict'>>) => string | null
}

const OPTIONS = ['client', 'url', 'bucket', 'settings']

export class Connection {
  readonly client: Client
  readonly bucket: string
  readonly #needs: BucketNeeds
  readonly #settings: BucketChanges | undefined
  readonly #ownsClient: boolean
  #ready: Promise<void> | null = null

  constructor(options: ConnectionOptions, needs: BucketNeeds) {
    const { client, url, bucket = needs.defaultBucket, settings, ...clientOptions } = options
    const [extra] = Object.entries({ url, ...clientOptions }).filter(([, value]) => value !== undefined)
    const known = [...OPTIONS, ...needs.ownOptions, ...CLIENT_OPTIONS]
    checkOptions(Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined)), known)
    if (client === undefined && url === undefined)
      throw badOption(`${needs.adapter} needs a client or the URL of a node, such as { url: "http://127.0.0.1:7480" }`)
    if (client !== undefined && typeof client?.bucket !== 'function')
      throw badOption(`the client of ${needs.adapter} must come from createClient() or from await connect()`)
    if (client !== undefined && extra !== undefined)
      throw badOption(`${needs.adapter} does not take the option ${JSON.stringify(extra[0])} together with a client`)
    this.client = client ?? createClient(url ?? [], clientOptions)
    this.bucket = bucket
    this.#needs = needs
    this.#settings = settings
    this.#ownsClient = client === undefined
  }

  /** Resolves once the bucket may be used. After a failure, the next call tries again. */
  ready(): Promise<void> {
    return (this.#ready ??= this.#prepare().catch((error: unknown) => {
      this.#ready = null
      throw error
    }))
  }

  async close(): Promise<void> {
    if (this.#ownsClient) await this.client.close()
  }

  async #prepare(): Promise<void> {
    const existing = (await this.client.listBuckets()).find(({ name }) => name === this.bucket)
    this.#check(existing?.settings ?? (await this.#create()))
  }

  async #create(): Promise<BucketSettings> {
    const settings = { ...this.#needs.defaultSettings, ...this.#settings }
    this.#check(settings)
    // Every adapter also works under the cluster's default settings. But the first write fixes them, so settings that
    // the caller chose are not given up.
    if (this.#settings === undefined && (await this.#tryToCreate(settings)))
      return this.client.bucketSettings(this.bucket)
    return this.client.createBucket(this.bucket, settings)
  }

  /**
   * Makes one attempt, because `createBucket` would wait out its whole timeout for a member that is down. Returns
   * whether the answer is final.
   */
  async #tryToCreate(settings: BucketChanges): Promise<boolean> {
    try {
      const response = await this.client.request('PUT', `/v1/buckets/${encodeURIComponent(this.bucket)}`, {
        headers: { 'content-type': 'application/json', 'if-none-match': '*' },
        body: JSON.stringify(settings),
      })
      const { code } = response.json() as { readonly code?: string }
      // 403: the token may not create buckets. 409: the bucket holds keys. 412: another process created it first.
      return [200, 403, 409, 412].includes(response.status) || code === 'members-unreachable'
    } catch {
      return false
    }
  }

  #check(settings: Parameters<BucketNeeds['whyUnusable']>[0]): void {
    const why = this.#needs.whyUnusable(settings)
    if (why !== null)
      throw badOption(`${this.#needs.adapter} cannot use the bucket ${JSON.stringify(this.bucket)}: ${why}`)
  }
}

export function badOption(message: string): InvalidRequestError {
  return new InvalidRequestError('bad-argument', message)
}

export function isUrls(given: unknown): given is Urls {
  return typeof given === 'string' || given instanceof URL || Array.isArray(given)
}

/** The longest TTL that a node accepts: 100 years. */
const TTL_MS_MAX = 100 * 365 * 86_400_000

/** Converts milliseconds to the client's `ttl` option, within the range that a node accepts. */
export function ttlOf(ms: number): string {
  return `${Math.min(Math.max(Math.ceil(ms), 1), TTL_MS_MAX)}ms`
}
