import type { BackupContents } from 'clustor'
import { CeptraError } from '../errors.js'
import type { NodeState } from '../node/state.js'
import { until } from '../waiting.js'
import type { CutoverPlan } from './dr-plan.js'

/** Logs are shipped every ten seconds. */
const shippedWithinMs = 30_000
const pauseMs = 500

/** What a plan says of the shipped logs. One is verified when every byte of it is right and it has all that the cluster had applied.
 *  @param place null: nobody looks, so nothing is verified. */
export async function readShipments(
  { cluster, partitions }: NodeState,
  place: string | null,
): Promise<CutoverPlan['wal_shipments']> {
  if (place === null) {
    return partitions.map(({ name, appliedIndex }) => ({
      group_id: name,
      verified: false,
      last_applied_offset: appliedIndex,
    }))
  }
  await untilShipped(cluster, partitions, place)
  const shipped = await verifyBackup(place)
  return partitions.map(({ name, appliedIndex }) => {
    const found = shipped.find((one) => one.cluster === cluster && one.partition === name)
    const lastIndex = found?.lastIndex ?? 0
    const damage = found === undefined ? 'nothing was shipped' : found.damage
    const problem = lastIndex < appliedIndex ? `it ends at ${lastIndex} of ${appliedIndex}` : damage
    if (problem !== null) console.error(`dr_cutover: ${name} in ${place}: ${problem}`)
    return { group_id: name, verified: problem === null, last_applied_offset: lastIndex }
  })
}

/** The last round of shipping may still be to come. */
async function untilShipped(
  cluster: string,
  partitions: NodeState['partitions'],
  place: string,
): Promise<void> {
  const { listBackup } = await import('clustor')
  const isThere = async (): Promise<boolean> => {
    const shipped = await listBackup(place)
    return partitions.every(({ name, appliedIndex }) =>
      shipped.some(
        (one) => one.cluster === cluster && one.partition === name && one.lastIndex >= appliedIndex,
      ),
    )
  }
  await until(isThere, shippedWithinMs, pauseMs)
}

/** The engine takes a while to load, and most calls of the tool do without it. */
const verifyBackup = async (place: string): Promise<readonly BackupContents[]> =>
  (await import('clustor')).verifyBackup(place)

/** @throws when a log that the plan calls verified is not there, is damaged, or ends too early. */
export async function compareShipments(plan: CutoverPlan, place: string): Promise<void> {
  const shipped = await verifyBackup(place)
  const [primary] = plan.primary_cluster.split('@')
  // A cold start has nothing to ship.
  const claimed = plan.wal_shipments.filter((each) => each.verified && each.last_applied_offset > 0)
  for (const { group_id: group, last_applied_offset: offset } of claimed) {
    const found = shipped.find(
      ({ cluster, partition }) => cluster === primary && partition === group,
    )
    const problem =
      found === undefined
        ? 'is not there'
        : found.lastIndex < offset
          ? `ends at ${found.lastIndex}, and the plan says ${offset}`
          : found.damage
    if (problem === null) continue
    throw new CeptraError('ERR_SETTING', `the log of ${group} in ${place} ${problem}`)
  }
}
