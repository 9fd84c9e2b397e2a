import { execFileSync } from 'node:child_process'
import path from 'node:path'

import { packageRoot } from '../house/project.js'
import { Build } from './build.js'

/** The release that upgrades start from: the checkout that RELEASE_CHECKOUT names, or else the newest recorded release, which is
 *  built on first use. @throws if it has the version of this build, because an upgrade could not tell them apart. */
export function previousRelease(): Build {
  const script = path.join(packageRoot, 'scripts/build-release.mjs')
  const build = (): string => execFileSync(process.execPath, [script], { encoding: 'utf8' }).trim()
  const release = new Build(process.env['RELEASE_CHECKOUT'] ?? build())
  if (release.version !== new Build().version) return release
  throw new Error(`${release.root} has the version of this build, ${release.version}`)
}
