// The entry point of the console's bundle.

import { render } from 'preact'
import { Session } from './shell/session.tsx'
import { applyTheme, storedTheme } from './shell/theme.ts'

applyTheme(storedTheme())
render(<Session />, document.getElementById('app') ?? document.body)
