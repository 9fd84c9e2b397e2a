import { existsSync, realpathSync } from 'node:fs'
import { join, resolve } from 'node:path'

import { newClusterRefusal, readMountRecord } from '../database/mount/mount-record.js'
import type { ApplicationConfig } from './config-file.js'

/** The mount would refuse too, but only after the node has founded its cluster and filled a new data directory. */
export function assertNoNewCluster({ node, mounts }: ApplicationConfig): void {
  const dataDir = resolve(node.dataDir)
  const foundsAlone = node.join === null && node.members.length <= 1
  const hasCluster = ['node.json', 'node.copy.json', 'restored.json'].some((name) =>
    existsSync(join(dataDir, name)),
  )
  if (!foundsAlone || hasCluster) return
  for (const mount of mounts.filter(({ refuseNewCluster }) => refuseNewCluster)) {
    const path = existsSync(mount.path) ? realpathSync(mount.path) : resolve(mount.path)
    const record = readMountRecord(path)
    if (record !== null) throw newClusterRefusal(path, record, dataDir)
  }
}
