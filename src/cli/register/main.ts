/** `clustor/register`: runs the node of the configuration file inside an application, and mounts its databases
 *  (docs/guide/existing-applications.md). It is synchronous, so that no module of the application is evaluated before that. */
import { existsSync, realpathSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { isMainThread } from 'node:worker_threads'

import { ClustorError } from '../../base/errors.js'
import { absolutePlace, withAbsolutePaths } from '../../os/absolute-paths.js'
import { attachDrivers } from '../../database/mount/drivers.js'
import { claimMountPath } from '../../database/mount/placeholder.js'
import { packageRoot } from '../../native/package-files.js'
import { readApplicationConfig } from '../config-file.js'
import { assertNoNewCluster } from '../new-cluster.js'
import { noteError } from './shared.js'
import { startNodeThread } from './start-thread.js'

/** Child processes inherit the flag that loads this module. This tells them whose data directory is taken. */
const takenVariable = 'CLUSTOR_REGISTERED_DIRECTORY'
/** With NODE_OPTIONS, package managers and the `clustor` command load this module too. They are not the application. */
const toolName = /^(npm|npx|pnpm|pnpx|yarn|yarnpkg|corepack)(-cli|-[\d.]+)?(\.[cm]?js)?$/

function isTool(script: string): boolean {
  if (toolName.test(basename(script))) return true
  if (packageRoot === null || !existsSync(script)) return false
  return realpathSync(script) === join(realpathSync(packageRoot), 'dist/src/cli/main.js')
}

function startNode(): void {
  const config = readApplicationConfig(process.env)
  if (config === null) {
    // A child process may have another working directory.
    if (takenVariable in process.env) return
    const file = resolve(process.env['CLUSTOR_CONFIG'] ?? 'clustor.toml')
    const message = `${file} cannot be read, or has no mount; it needs a table such as [mounts.shop] with path = "app.db"`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  const directory = resolve(config.node.dataDir)
  if (process.env[takenVariable] === directory) return
  process.env[takenVariable] = directory
  assertNoNewCluster(config)
  const mounts = config.mounts.map((mount) => ({
    ...mount,
    path: claimMountPath(mount.path, mount.partition),
    localDatabases: mount.localDatabases.map((each) => resolve(each)),
  }))
  const backupTo = absolutePlace(config.node.backupTo, resolve)
  startNodeThread({ node: { ...withAbsolutePaths(config.node, resolve), backupTo }, mounts })
}

if (!isMainThread) attachDrivers()
else if (!isTool(process.argv[1] ?? '')) {
  try {
    attachDrivers()
    startNode()
  } catch (error) {
    noteError(error)
    process.exit(1)
  }
}
