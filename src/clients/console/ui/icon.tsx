// Line icons. Each status has a shape of its own, so that none is told by colour alone.

const CIRCLE = 'M8 1.5a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13Z'
const PATHS = {
  ok: `${CIRCLE}M5.2 8.2l2 2 3.6-4`,
  info: `${CIRCLE}M8 7.5v3.5M8 5v.1`,
  warn: 'M8 2 1.5 13.5h13ZM8 6.5v3M8 11.5v.1',
  bad: 'M5.3 1.5h5.4l3.8 3.8v5.4l-3.8 3.8H5.3l-3.8-3.8V5.3ZM6 6l4 4M10 6l-4 4',
  idle: `${CIRCLE}M5.5 8h5`,
  plus: 'M8 3v10M3 8h10',
  close: 'M4 4l8 8M12 4l-8 8',
  reload: 'M13.5 8a5.5 5.5 0 1 1-1.8-4.1M12.5 1.5v3h-3',
  back: 'M10 3 5 8l5 5',
  folder: 'M1.5 3h4.5l1.5 2h7v8h-13Z',
  light: 'M8 5a3 3 0 1 0 0 6 3 3 0 0 0 0-6ZM8 1v1.5M8 13.5V15M1 8h1.5M13.5 8H15M3 3l1 1M12 12l1 1M3 13l1-1M12 4l1-1',
  dark: 'M13.5 9.5A6 6 0 0 1 6.5 2.5a6 6 0 1 0 7 7Z',
}

/** The meaning of a status. Each tone has a colour and an icon. */
export type Tone = 'ok' | 'info' | 'warn' | 'bad' | 'idle'

export type IconName = keyof typeof PATHS

export function Icon({ name }: { readonly name: IconName }) {
  return (
    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  )
}

export function Logo() {
  return (
    <svg class="logo" viewBox="0 0 24 24" aria-hidden="true">
      <circle cx="12" cy="13" r="8" class="logo-ring" />
      <circle cx="12" cy="5" r="2.6" />
      <circle cx="5" cy="17" r="2.6" />
      <circle cx="19" cy="17" r="2.6" class="logo-open" />
    </svg>
  )
}
