/** Checks the logs of a restored data directory. The first start records the configured cluster in `node.json`, so a start with the
 *  wrong one must be refused before that. */
import { readdirSync } from 'node:fs'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { recordedOwnerOf } from '../common/recorded-owner.js'

/** @throws ERR_IDENTITY_MISMATCH if the directory has logs, and all of them belong to another cluster. */
export function assertOwnLogs(dataDir: string, cluster: string): void {
  const owners = readdirSync(dataDir).flatMap(
    (name) => recordedOwnerOf(path.join(dataDir, name)).cluster ?? [],
  )
  const [owner] = owners
  if (owner === undefined || owners.includes(cluster)) return
  const message = `${dataDir} holds data of cluster ${owner}, but this node is configured for cluster ${cluster}; set cluster to "${owner}", or use another data directory. Nothing was changed.`
  throw new ClustorError('ERR_IDENTITY_MISMATCH', message, {
    fields: { path: dataDir, cluster: owner },
  })
}
