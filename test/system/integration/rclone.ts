// Finds an rclone that can serve S3.

import { spawnSync } from 'node:child_process'

const FIND = 'rclone serve s3 --help | grep -q auth-key && command -v rclone'

/** Its path, or an empty string. */
export const RCLONE: string = spawnSync('sh', ['-c', FIND], { encoding: 'utf8' }).stdout.trim()
