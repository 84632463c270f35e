// The members and the links between them. A link is a switch, and a member can be chosen to take the next request.

import type { Links } from '../../../support/schemas/status.ts'
import { counted, sum } from '../ui/format.ts'
import { isCut, type Pair } from './lab.ts'

const RADIUS_X = 190
const RADIUS_Y = 135

interface Props {
  /** In their order around the circle. */
  readonly names: readonly string[]
  readonly links: Links
  readonly cut: readonly Pair[]
  readonly primaries: readonly string[]
  /** The labels of members that a device of the walk talks to. */
  readonly devices: ReadonlyMap<string, string>
  readonly chosen: string
  readonly onChoose: (member: string) => void
  readonly onToggle: (pair: Pair) => void
}

export function Network({ names, links, cut, primaries, devices, chosen, onChoose, onToggle }: Props) {
  const place = (name: string): readonly [number, number] => {
    const angle = (2 * Math.PI * names.indexOf(name)) / names.length
    return names.length === 1 ? [0, 0] : [RADIUS_X * Math.sin(angle), -RADIUS_Y * Math.cos(angle)]
  }
  // The links of a large cluster would hide each other, so only those of the chosen member are drawn.
  const pairs = names
    .flatMap((a, index) => names.slice(index + 1).map((b): Pair => [a, b]))
    .filter((pair) => names.length <= 8 || pair.includes(chosen))
  const lines = pairs.map(([a, b]) => {
    const [x1, y1] = place(a)
    const [x2, y2] = place(b)
    // The links between opposite members share their midpoint.
    const along = 2 * (names.indexOf(b) - names.indexOf(a)) === names.length ? 0.4 : 0.5
    const isDown = links.members.some(
      ({ name, unreachable }) => (name === a && unreachable.includes(b)) || (name === b && unreachable.includes(a)),
    )
    const state = isCut(cut, a, b) ? 'cut' : isDown ? 'down' : 'up'
    return { a, b, state, ends: { x1, y1, x2, y2 }, x: x1 + along * (x2 - x1), y: y1 + along * (y2 - y1) }
  })
  const scale = Math.min(1, 10 / names.length)
  return (
    <svg class="network" viewBox="-250 -180 500 362" role="group" aria-label="Members and links">
      {lines.map(({ a, b, state, ends }) => (
        <g key={`${a} ${b}`} class={`wire ${state}`} onClick={() => onToggle([a, b])}>
          <line {...ends} class="target" />
          <line {...ends} />
        </g>
      ))}
      {lines.map(({ a, b, state, x, y }) => (
        <g
          key={`switch ${a} ${b}`}
          class={`switch ${state}`}
          transform={`translate(${x} ${y}) scale(${scale})`}
          role="switch"
          aria-checked={state !== 'cut'}
          aria-label={`Link between ${a} and ${b}`}
          {...pressable(() => onToggle([a, b]))}
        >
          <title>{`${state === 'cut' ? 'Heal' : 'Cut'} the link between ${a} and ${b}`}</title>
          <circle r="15" class="target" />
          <circle r={state === 'cut' ? 9 : 6} />
          {state === 'cut' && <path d="M-3.5-3.5l7 7M3.5-3.5l-7 7" />}
        </g>
      ))}
      {names.map((name) => {
        const report = links.members.find((member) => member.name === name)
        const hints = sum(report?.hints.map((one) => one.hints) ?? [])
        const role = !report ? 'no report' : primaries.includes(name) ? 'replica' : 'fallback'
        // The tooltip is outside the button, so that the button's name is its visible text.
        return (
          <g key={name}>
            <title>
              {[
                `Send requests through ${name}`,
                ...(report?.hints ?? []).map((one) => `${counted(one.hints, 'hint')} for ${one.node}`),
              ].join('\n')}
            </title>
            <g
              class={`node ${report ? role : 'dead'}`}
              transform={`translate(${place(name).join(' ')}) scale(${scale})`}
              role="button"
              aria-pressed={name === chosen}
              {...pressable(() => onChoose(name))}
            >
              <rect x="-44" y="-24" width="88" height="48" rx="10" />
              <text y="-2" class="name">
                {name.length > 10 ? `…${name.slice(-9)}` : name}
              </text>
              <text y="14">{role}</text>
              {devices.has(name) && (
                <g class="device" transform="translate(0 33)">
                  <rect x="-30" y="-10" width="60" height="20" rx="10" />
                  <text y="4">{devices.get(name)}</text>
                </g>
              )}
              {hints > 0 && (
                <g class="hints" transform="translate(20 -28)">
                  <rect x="-32" y="-10" width="64" height="20" rx="10" />
                  <text y="4">{counted(hints, 'hint')}</text>
                </g>
              )}
            </g>
          </g>
        )
      })}
    </svg>
  )
}

/** Gives an SVG element the keyboard behaviour of a button. */
function pressable(press: () => void) {
  return {
    tabindex: 0,
    onClick: press,
    onKeyDown: (event: KeyboardEvent): void => {
      if (event.key !== 'Enter' && event.key !== ' ') return
      event.preventDefault()
      press()
    },
  }
}
