/** `clustor/register`: runs the node of the configuration file inside an application, and mounts its databases
 *  (docs/guide/existing-applications.md). It is synchronous, so that no module of the application is evaluated before that. */
import { resolve } from 'node:path'
import { isMainThread } from 'node:worker_threads'

import { ClustorError } from '../../base/errors.js'
import { absolutePlace, withPaths } from '../../os/absolute-paths.js'
import { attachDrivers, attachLoadedOtherDrivers } from '../../database/mount/drivers.js'
import { claimMountPath } from '../../database/mount/placeholder.js'
import { writeLastErrorSync } from '../../node/last-error.js'
import { readApplicationFile } from '../config-file.js'
import type { ApplicationConfig } from '../config-file.js'
import { assertNoNewCluster } from '../new-cluster.js'
import { announcePaths, inheritedPaths, mountedPaths, refusePaths } from './bystander.js'
import { childRole, isTool, roleOf, scriptOf, takenVariable } from './process-role.js'
import type { NodeRole } from './process-role.js'
import { noteError } from './shared.js'
import { startNodeThread } from './start-thread.js'

function register(script: string | null): void {
  const environment = process.env
  const file = readApplicationFile(environment)
  if (file === null) {
    // A child process may have another working directory.
    if (takenVariable in environment) {
      refusePaths(inheritedPaths(environment), childRole(null).cause)
      return
    }
    const path = resolve(environment['CLUSTOR_CONFIG'] ?? 'clustor.toml')
    const message = `${path} cannot be read, or has no mount; it needs a table such as [mounts.shop] with path = "app.db"`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  const dataDir = resolve(file.dataDir)
  const role = roleOf({ script, environment, main: file.main, dataDir })
  if (role.kind === 'bystander') {
    const configured = file.mounts.map(({ path }) => path)
    refusePaths(mountedPaths(configured, environment), role.cause)
    return
  }
  environment[takenVariable] = dataDir
  try {
    startNode(file.resolve(), role.kind)
  } catch (error) {
    // The node's thread records its own errors.
    writeLastErrorSync(dataDir, error)
    throw error
  }
}

function startNode(config: ApplicationConfig, role: NodeRole): void {
  attachDrivers()
  assertNoNewCluster(config)
  const mounts = config.mounts.map((mount) => ({
    ...mount,
    path: claimMountPath(mount.path, mount.partition),
    localDatabases: mount.localDatabases.map((each) => resolve(each)),
  }))
  announcePaths(
    mounts.map(({ path }) => path),
    process.env,
  )
  const backupTo = absolutePlace(config.node.backupTo, resolve)
  const node = { ...withPaths(config.node, (path) => resolve(path)), backupTo }
  startNodeThread({ ...config, node, mounts, role })
  attachLoadedOtherDrivers()
}

if (isMainThread) {
  try {
    const script = scriptOf(process.argv, process.env)
    if (!isTool(script)) register(script)
  } catch (error) {
    noteError(error)
    process.exit(1)
  }
} else attachDrivers()
