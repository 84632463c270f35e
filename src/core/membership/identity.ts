// A member's identity (name, storage identity, addresses and attributes) and its encoding. Decoding validates names,
// UUIDs and addresses, whatever the source.

import { type ByteReader, type ByteWriter, MalformedBytes } from '../bytes.ts'
import { type Hash64, hashOfFields } from '../hash64.ts'

export interface Identity {
  readonly name: string
  /** The storage identity: a lower-case UUID for the member's current data directory. */
  readonly storage: string
  /** `host:port`. Addresses may change at every restart. */
  readonly peerAddress: string
  readonly clientAddress: string
  /** The member's share of the data, relative to the other members. */
  readonly weight: number
  /** The member's failure domain; '' if not set. */
  readonly zone: string
}

/** Decoding rejects more members than this. It bounds memory and is far above any intended cluster size. */
export const MEMBERS_MAX = 1000

const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/
const UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$/
// A host name, an IPv4 or a bracketed IPv6 address, with a port; empty where none is known.
const ADDRESS = /^(?:[A-Za-z0-9_.-]{1,253}|\[[0-9A-Fa-f:.%a-z]{2,64}\]):[0-9]{1,5}$|^$/

export function isMemberName(text: unknown): text is string {
  return typeof text === 'string' && NAME.test(text)
}

export function isUuid(text: string): boolean {
  return UUID.test(text)
}

/** Weights have two decimals. */
const WEIGHT_UNITS = 100
const WEIGHT_MAX = 1000
const ZONE_LENGTH_MAX = 63

export function isWeight(value: unknown): value is number {
  return typeof value === 'number' && value >= 1 / WEIGHT_UNITS && value <= WEIGHT_MAX
}

export function isZone(value: unknown): value is string {
  return typeof value === 'string' && value.length <= ZONE_LENGTH_MAX
}

/** Throws `RangeError` for an identity that could not be decoded again, which is a bug in the caller. */
export function writeIdentity(writer: ByteWriter, identity: Identity): void {
  if (!isMemberName(identity.name)) throw new RangeError(`not a member name: ${identity.name}`)
  writer.text(identity.name)
  writeUuid(writer, identity.storage)
  for (const address of [identity.peerAddress, identity.clientAddress]) {
    if (!ADDRESS.test(address)) throw new RangeError(`not host:port: ${address}`)
    writer.text(address)
  }
  if (!isWeight(identity.weight) || !isZone(identity.zone)) throw new RangeError('invalid weight or zone')
  writer.varint(Math.round(identity.weight * WEIGHT_UNITS))
  writer.text(identity.zone)
}

export function readMemberName(reader: ByteReader): string {
  const name = reader.text()
  if (!isMemberName(name)) throw new MalformedBytes('not a member name')
  return name
}

export function readIdentity(reader: ByteReader): Identity {
  const name = readMemberName(reader)
  const storage = readUuid(reader)
  const peerAddress = readAddress(reader)
  const clientAddress = readAddress(reader)
  const weight = reader.varint() / WEIGHT_UNITS
  const zone = reader.text()
  if (!isWeight(weight) || !isZone(zone)) throw new MalformedBytes('invalid weight or zone')
  return { name, storage, peerAddress, clientAddress, weight, zone }
}

function readAddress(reader: ByteReader): string {
  const address = reader.text()
  if (!ADDRESS.test(address)) throw new MalformedBytes('not an address')
  return address
}

export function writeUuid(writer: ByteWriter, uuid: string): void {
  if (!isUuid(uuid)) throw new RangeError(`not a UUID: ${uuid}`)
  writer.hex(uuid.replaceAll('-', ''), 16)
}

export function readUuid(reader: ByteReader): string {
  return uuidOf(reader.hex(16))
}

export function uuidOf(hex: string): string {
  return [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20), hex.slice(20)].join('-')
}

/** Reads valid UTF-8 text of at most `bytesMax` bytes. */
export function readText(reader: ByteReader, bytesMax: number): string {
  const bytes = reader.bytes()
  const text = bytes.toString('utf8')
  if (bytes.length > bytesMax || Buffer.byteLength(text) !== bytes.length || text.includes('\ufffd')) {
    throw new MalformedBytes('text is too long or not UTF-8')
  }
  return text
}

/** Hashes the (name, storage identity) pairs, ignoring order and addresses. */
export function pairsHash(pairs: readonly Pick<Identity, 'name' | 'storage'>[]): Hash64 {
  const sorted = pairs.toSorted((a, b) => compareNames(a, b) || compareText(a.storage, b.storage))
  return hashOfFields(sorted.flatMap(({ name, storage }) => [name, storage]))
}

/** Compares by code unit, so the order does not depend on the locale. */
export function compareText(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}

export function compareNames(a: { readonly name: string }, b: { readonly name: string }): number {
  return compareText(a.name, b.name)
}

export function sortedByName<T>(byName: ReadonlyMap<string, T>): [string, T][] {
  return [...byName].sort(([a], [b]) => compareText(a, b))
}
