// Reads a file of certificates or keys that the user named.

import { readFileSync } from 'node:fs'
import { decodeText } from '../../../support/config/text-file.ts'
import { unreadableFile } from '../../command/file-errors.ts'

export function readPemFile(path: string): string {
  try {
    return decodeText(readFileSync(path))
  } catch (error) {
    throw unreadableFile(path, error)
  }
}
