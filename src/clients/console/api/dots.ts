// Gives each write one name on every screen: its dot, such as `node-0:2`, as in a vector clock.
//
// The replicas' answers have only version ids, which consist of the actor's id and the same counter. Responses that
// have both forms reveal the name of an actor.

import { Store } from '../state/store.ts'

const VERSION_ID = /^([0-9a-f]{16})-(\d+)$/

/** The name of each actor, by its id. */
export const actorNames = new Store<Record<string, string>>({})

export function noteDot(version: string | null | undefined, dot: string | null | undefined): void {
  const actor = VERSION_ID.exec(version ?? '')?.[1]
  const name = dot?.replace(/:\d+$/, '')
  if (actor !== undefined && name !== undefined && actorNames.state[actor] !== name) actorNames.set({ [actor]: name })
}

/** Returns the version id itself while the name of its actor is unknown. */
export function dotOf(version: string, names: Readonly<Record<string, string>>): string {
  const [, actor = '', counter] = VERSION_ID.exec(version) ?? []
  return names[actor] === undefined ? version : `${names[actor]}:${counter}`
}
