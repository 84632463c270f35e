// Stops `npm pack` unless the optional dependencies are exactly the binaries of msgpackr's addon.
//
// The tarball carries the addon with the binary of one system. npm fetches nothing for a package that came in a tarball,
// yet `npm ci` refuses an application whose lock file lacks the other binaries. Quorate therefore depends on them itself.
/// <reference types="node" />

import lock from '../../package-lock.json' with { type: 'json' }
import manifest from '../../package.json' with { type: 'json' }

const listed = specsOf(manifest)
const missing = specsOf(lock.packages['node_modules/msgpackr-extract']).filter((spec) => !listed.includes(spec))
if (missing.length > 0) {
  process.stderr.write(
    'The optional dependencies do not match the locked version of msgpackr-extract. Run this, and pack again:\n' +
      `npm install --save-optional --save-exact ${missing.join(' ')}\n`,
  )
  process.exitCode = 1
}

/** @param {{ optionalDependencies: Record<string, string> }} owner */
function specsOf({ optionalDependencies }) {
  return Object.entries(optionalDependencies).map(([name, version]) => `${name}@${version}`)
}
