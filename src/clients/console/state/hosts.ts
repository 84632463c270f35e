// The members by host. A host has several members if its node runs with `--processes`.

import type { Member } from '../api/types.ts'

/** A node that was rolled back after it served this page reports no hosts. */
export function hostOf({ name, host }: Member): string {
  return host ?? name
}

export function hasSharedHost(members: readonly Member[]): boolean {
  return new Set(members.map(hostOf)).size < members.length
}

/** The members on the host of the named one, itself included. */
export function onHostOf(members: readonly Member[], name: string): Member[] {
  const own = members.find((member) => member.name === name)
  return members.filter((member) => own !== undefined && hostOf(member) === hostOf(own))
}
