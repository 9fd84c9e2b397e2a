import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { isInternal } from '../common/partition-settings.js'
import { forceRecovery } from './force-recovery.js'
import type { ForcedRecovery, ForceOptions } from './force-recovery.js'
import { inspectSurvivor } from '../replicas/survivor.js'

/** Makes a closed node the only voter of every partition that it holds. `_control` comes last, so a node that crashes midway still
 *  has no control plane leader; calling it again completes the recovery.
 *  @returns the result for each partition that was not recovered already.
 *  @throws ERR_NOT_FOUND when the directory holds no log; as `forceRecovery`. */
export async function forceNodeRecovery(
  dataDir: string,
  { keys }: Pick<ForceOptions, 'keys'> = {},
): Promise<Record<string, ForcedRecovery>> {
  const names = (existsSync(dataDir) ? await readdir(dataDir) : [])
    .filter((name) => existsSync(path.join(dataDir, name, 'identity.json')))
    .sort((a, b) => Number(isInternal(a)) - Number(isInternal(b)))
  if (names.length === 0) {
    const message = `${dataDir} holds no log to recover: use the data directory of a surviving node`
    throw new ClustorError('ERR_NOT_FOUND', message, { fields: { path: dataDir } })
  }
  const forced: Record<string, ForcedRecovery> = {}
  for (const name of names) {
    const directory = path.join(dataDir, name)
    const { isRecovered } = await inspectSurvivor(directory, { keys })
    if (!isRecovered) forced[name] = await forceRecovery(directory, { keys })
  }
  return forced
}
