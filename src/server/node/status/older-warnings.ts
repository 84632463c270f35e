// Turns the warnings of members of releases up to 0.8.0, which are plain text, into findings.

import { finding, type MemberFinding } from '../../../core/findings.ts'

/** The only two places at which those releases name a bucket. */
const BUCKET = /(?<=to move the values of ).+(?= to \w+\. )|(?<=that the creation of ).+(?= left behind\. )/

export function findingOfOlder(member: string, warning: string): MemberFinding {
  const bucket = BUCKET.exec(warning)?.[0]
  const found = finding('older-member-warning', warning.replace(BUCKET, 'a bucket'), '', [member])
  return bucket === undefined ? found : { ...found, named: { bucket, message: warning } }
}
