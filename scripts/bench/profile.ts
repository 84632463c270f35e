// Summarizes CPU or allocation profiles, such as those from `npm run bench -- requests --profile DIRECTORY`.

import { readArguments, refuse, wholeNumber } from '../support/command-line.ts'
import { summaryOf } from './parts/profiles.ts'

const USAGE = 'npm run bench -- profile FILE… [--top 60] [--total] [--callers NAME]'
const { values: flags, positionals: files } = readArguments(
  {
    allowPositionals: true,
    options: { top: { type: 'string', default: '60' }, total: { type: 'boolean' }, callers: { type: 'string' } },
  },
  USAGE,
)
if (files.length === 0 || !['.cpuprofile', '.heapprofile'].some((end) => files.every((file) => file.endsWith(end))))
  refuse('give either .cpuprofile files or .heapprofile files', USAGE)
process.stdout.write(summaryOf(files, { ...flags, top: wholeNumber('top', flags.top, 1, USAGE) }))
