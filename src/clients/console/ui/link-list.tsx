// A list of links that is one stop of the Tab key, however long it is. The arrow keys, Home and End move within it.

import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'

interface Link {
  readonly href: string
  readonly isCurrent: boolean
  readonly content: ComponentChildren
  readonly onClick?: () => void
}

export function LinkList({ links, isMono = false }: { links: readonly Link[]; isMono?: boolean }) {
  const [focused, setFocused] = useState<string>()
  const stop = links.find(({ href }) => href === focused) ?? links.find(({ isCurrent }) => isCurrent) ?? links[0]
  return (
    <ul class={isMono ? 'list mono' : 'list'} onKeyDown={(event) => moveFocus(event, event.currentTarget)}>
      {links.map(({ href, isCurrent, content, onClick }) => (
        <li key={href}>
          <a
            href={href}
            aria-current={isCurrent ? 'true' : undefined}
            tabindex={href === stop?.href ? 0 : -1}
            onClick={onClick}
            onFocus={() => setFocused(href)}
          >
            {content}
          </a>
        </li>
      ))}
    </ul>
  )
}

function moveFocus(event: KeyboardEvent, list: HTMLElement): void {
  const links = [...list.querySelectorAll('a')]
  const at = links.findIndex((link) => link === event.target)
  const next = { ArrowUp: at - 1, ArrowDown: at + 1, Home: 0, End: links.length - 1 }[event.key]
  if (next === undefined || event.altKey) return
  event.preventDefault()
  links[next]?.focus()
}
