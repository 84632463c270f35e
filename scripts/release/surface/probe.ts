// Probes a build over HTTP and through its command line, and records the shape of each response as facts.

import { execFile } from 'node:child_process'
import { WITHOUT_SETTINGS, type NodeProcess } from '../../harness/node-process.ts'
import type { Answer, CallOptions, HttpClient } from '../../harness/http-client.ts'
import type { Facts } from './facts.ts'

const COMMAND_WITHIN_MS = 120_000
/** Transport details, which clients do not depend on. */
const IGNORED_HEADERS = new Set(['connection', 'keep-alive', 'content-length', 'transfer-encoding', 'date'])

export interface Output {
  readonly status: number | null
  readonly stdout: string
}

export interface Request extends CallOptions {
  readonly json?: unknown
}

export function runCommand(
  main: string,
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<Output> {
  return new Promise((done) => {
    const child = execFile(
      process.execPath,
      [main, ...args],
      { env: { ...WITHOUT_SETTINGS, ...env }, timeout: COMMAND_WITHIN_MS },
      (_error, stdout) => done({ status: child.exitCode, stdout }),
    )
    child.stdin?.end()
  })
}

/** Runs a command line without quoting, and notes its exit status and, with `--json`, the fields of its output. */
export async function probeCommand(
  facts: Facts,
  main: string,
  line: string,
  env: Readonly<Record<string, string>> = {},
): Promise<Output> {
  // `$NAME` stands for a value that differs between runs.
  const args = line.split(' ').map((word) => (word.startsWith('$') ? (env[word.slice(1)] ?? word) : word))
  const output = await runCommand(main, args, env)
  facts.add('commands', `quorate ${line} -> exit ${output.status}`)
  if (args.includes('--json') && output.stdout !== '') {
    const documents = args[0] === 'keys' ? output.stdout.trim().split('\n') : [output.stdout]
    for (const text of documents) facts.addJson('commands', `quorate ${line} ->`, JSON.parse(text))
  }
  return output
}

export class NodeProbe {
  readonly facts: Facts
  readonly #http: HttpClient
  readonly #node: NodeProcess

  constructor(facts: Facts, http: HttpClient, node: NodeProcess) {
    this.facts = facts
    this.#http = http
    this.#node = node
  }

  /**
   * `line` is `METHOD /path`. `name` says what the request tries; answers with the same name and status share their
   * facts.
   */
  async request(name: string, line: string, { json, ...options }: Request = {}): Promise<Answer> {
    const [method, path = ''] = line.split(' ')
    const asJson = { body: JSON.stringify(json), headers: { 'content-type': 'application/json' } }
    const verb = method as Parameters<HttpClient['call']>[1]
    const answer = await this.#http.call(this.#node.url, verb, path, json === undefined ? options : asJson)
    const subject = `${name} -> ${answer.status}`
    const add = (fact: string): void => this.facts.add('http', `${subject} ${fact}`)
    this.facts.add('http', subject)
    for (const header of Object.keys(answer.headers)) if (!IGNORED_HEADERS.has(header)) add(`header ${header}`)
    const { 'content-type': type, 'quorate-receipt': receipt, 'quorate-explain': explain = '' } = answer.headers
    if (type !== undefined) add(`content-type ${type.split(';')[0]}`)
    if (answer.headers['quorate-siblings']) add(`siblings ${answer.headers['quorate-siblings']}`)
    for (const [index, member] of receipt?.split(', ').entries() ?? [])
      add(`receipt[${index}] ${/^(n|required|guarantee|superseded)=/.test(member) ? member : member.split('=')[0]}`)
    for (const [whole, key] of explain.matchAll(/(\w+)=(?:"[^"]*"|[\d.]+)/g))
      add(`explain ${key === 'role' || key === 'answer' ? whole : key}`)
    if (type?.includes('json') && !type.includes('ndjson') && answer.body.length > 0)
      this.facts.addJson('http', subject, JSON.parse(answer.body.toString()))
    return answer
  }

  withFacts(facts: Facts): NodeProbe {
    return new NodeProbe(facts, this.#http, this.#node)
  }

  get(path: string): Promise<Answer> {
    return this.request(`GET ${path}`, `GET ${path}`)
  }

  command(line: string, variables: Readonly<Record<string, string>> = {}): Promise<Output> {
    return probeCommand(this.facts, this.#node.main, line, { ...variables, QUORATE_URL: this.#node.url })
  }
}
