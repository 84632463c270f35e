// Feature levels for tests that have no member table.

import { FEATURE_LEVEL, NO_FEATURE_LEVEL } from '../../../src/core/feature-levels.ts'
import { type FeatureSupport, levelRequiredFor } from '../../../src/support/protocol/feature-support.ts'

/** By default every member runs this build. Questions about all members consider those in `names`. */
export function membersAt(
  levelOf: (member: string) => number = () => FEATURE_LEVEL,
  names: readonly string[] = [],
): FeatureSupport {
  const supports: FeatureSupport['supports'] = (member, what) => levelOf(member) >= levelRequiredFor(what)
  const membersWithout: FeatureSupport['membersWithout'] = (what) => names.filter((name) => !supports(name, what))
  return {
    supports,
    advertises: supports,
    allSupport: (what) => membersWithout(what).length === 0,
    membersWithout,
    knownMembersWithout: (what) => membersWithout(what).filter((name) => levelOf(name) > NO_FEATURE_LEVEL),
  }
}
