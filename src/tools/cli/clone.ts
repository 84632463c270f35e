// Detects whether the CLI runs from a clone of the repository or from an installed package, which has no `scripts`
// folder.

import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

/** The root of the repository or of the installed package. It is three levels above this file's folder in both. */
export const PROJECT_FOLDER: string = fileURLToPath(new URL('../../../', import.meta.url))

export const IS_CLONE: boolean = existsSync(`${PROJECT_FOLDER}scripts/bench`)
