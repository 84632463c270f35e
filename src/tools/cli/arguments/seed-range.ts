// Parses the seeds of a simulation, for `quorate simulate` and for the simulator's script.

/** The most seeds in one run. There is a limit because all results are kept in memory until the end. */
export const SEEDS_MAX = 1_000_000
export const MERGE_SEEDS_DEFAULT = '1..10'

export interface Seeds {
  readonly from: number
  readonly count: number
}

/** Takes `A..B` or one seed. Returns the reason if the text is neither. */
export function parseSeeds(text: string): Seeds | string {
  const [, first = '', last = first] = /^(\d{1,15})(?:\.\.(\d{1,15}))?$/.exec(text) ?? []
  const from = Number(first)
  const count = Number(last) - from + 1
  if (first !== '' && count >= 1 && count <= SEEDS_MAX) return { from, count }
  return `--seeds takes A..B, 1 to ${SEEDS_MAX} seeds; not "${text}"`
}
