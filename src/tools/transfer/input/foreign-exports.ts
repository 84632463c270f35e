// Recognizes the JSON exports of etcd and Consul. Their values are in base64, which no option of an import decodes, so
// the advice is a jq filter that turns them into the lines of an export.

import { isRecord } from '../../../clients/client/operations.ts'

/** `fields` are in every entry of the format. An empty value may be null or absent. */
const FORMATS = [
  {
    name: 'an export of etcd',
    fields: ['key', 'create_revision', 'mod_revision'],
    filter: '.kvs[] | {key: (.key | @base64d), base64: (.value // "")}',
  },
  { name: 'an export of Consul', fields: ['key', 'flags', 'value'], filter: '.[] | {key, base64: (.value // "")}' },
  {
    name: "an answer of Consul's HTTP API",
    fields: ['Key', 'Flags', 'ModifyIndex'],
    filter: '.[] | {key: .Key, base64: (.Value // "")}',
  },
]

/** Takes one entry, or etcd's object around the entries. Returns null for anything else. */
export function conversionAdvice(value: unknown): string | null {
  const entry: unknown = isRecord(value) && Array.isArray(value['kvs']) ? value['kvs'][0] : value
  if (!isRecord(entry)) return null
  const format = FORMATS.find(({ fields }) => fields.every((field) => field in entry))
  if (format === undefined || !isBase64(entry['value'] ?? entry['Value'] ?? '')) return null
  return `the input looks like ${format.name}, whose values are in base64; convert it and import the result: jq -c '${format.filter}' FILE > keys.jsonl`
}

function isBase64(value: unknown): boolean {
  return typeof value === 'string' && value.length % 4 === 0 && !/[^A-Za-z0-9+/=]/.test(value)
}
