/** When a cluster may write with other keys: nodes send each other snapshots, so each has to read what any other writes. */
import { ClustorError } from '../base/errors.js'
import type { KeyRow } from './administration.js'

/** The epoch to activate: the one that is asked for, or the newest that a node holds.
 *  @throws ERR_INVALID_ARGUMENT for what no waiting can mend. */
export function epochToActivate(rows: readonly KeyRow[], asked: number | undefined): number {
  const plain = rows.find(({ active }) => active === 0)
  if (plain !== undefined) throw refused(`${plain.node} has no keys: start it with keysFile`)
  const held = rows.flatMap(({ fingerprints }) => Object.keys(fingerprints).map(Number))
  const epoch = asked ?? Math.max(1, ...held)
  if (!Number.isSafeInteger(epoch)) throw refused(`a key epoch is a whole number, not ${epoch}`)
  const ahead = rows.find(({ active }) => (active ?? 0) > epoch)
  if (ahead === undefined) return epoch
  throw refused(`key epochs only rise, and ${ahead.node} uses ${ahead.active}`)
}

/** What the activation of an epoch waits for, node by node; empty when it is safe. */
export function keyObstacles(rows: readonly KeyRow[], epoch: number): string[] {
  const first = rows.find(({ fingerprints }) => epoch in fingerprints)
  return rows.flatMap(({ node, active, fingerprints, problem }) => {
    if (active === null) return `${node} cannot tell (${problem})`
    if (!(epoch in fingerprints)) return `${node} lacks it`
    return fingerprints[epoch] === first?.fingerprints[epoch]
      ? []
      : `${node} holds other keys under it than ${first?.node}`
  })
}

const refused = (message: string): ClustorError => new ClustorError('ERR_INVALID_ARGUMENT', message)
