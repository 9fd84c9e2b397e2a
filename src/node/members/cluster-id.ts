import { createHash } from 'node:crypto'

import type { KnownMember } from '../../control-plane/known-member.js'

/** The id of a new cluster. The ids of the founders' directories are random and each founder knows them all, so they agree on it without
 *  another round of messages. */
export function clusterIdOf(founders: readonly KnownMember[]): string {
  const directories = founders.map(({ directory }) => directory).sort()
  return createHash('sha256').update(directories.join()).digest('hex').slice(0, 32)
}

/** Whether two ids are known to name different clusters. */
export const areOtherClusters = (a: unknown, b: unknown): boolean =>
  typeof a === 'string' && typeof b === 'string' && a !== b
