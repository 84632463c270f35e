// The meaning of a status. Each tone has a colour and an icon.

export type Tone = 'ok' | 'info' | 'warn' | 'bad' | 'idle'
