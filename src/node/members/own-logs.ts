/** Checks the logs of a restored data directory. The first start records the configured cluster in `node.json`, so a start with the
 *  wrong one must be refused before that. */
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'

/** @throws ERR_IDENTITY_MISMATCH if the directory has logs, and all of them belong to another cluster. */
export function assertOwnLogs(dataDir: string, cluster: string): void {
  const owners = readdirSync(dataDir).flatMap((name) => clusterOf(path.join(dataDir, name)) ?? [])
  const [owner] = owners
  if (owner === undefined || owners.includes(cluster)) return
  const message = `${dataDir} holds data of cluster ${owner}, but this node is configured for cluster ${cluster}; set cluster to "${owner}", or use another data directory. Nothing was changed.`
  throw new ClustorError('ERR_IDENTITY_MISMATCH', message, {
    fields: { path: dataDir, cluster: owner },
  })
}

/** Null if the directory has no log, or the log does not say: opening it finds out what is wrong. */
function clusterOf(directory: string): string | null {
  try {
    const text = readFileSync(path.join(directory, 'identity.json'), 'utf8')
    const { cluster } = JSON.parse(text) as { cluster?: unknown }
    return typeof cluster === 'string' ? cluster : null
  } catch {
    return null
  }
}
