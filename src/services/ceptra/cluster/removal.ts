import { CeptraError, hasCode } from '../errors.js'
import type { Removal } from '../engine/sinks.js'
import type { Services } from '../node/services.js'
import { assertGateOpen } from './gate.js'

/** What became of a removal. */
export interface RemovalAnswer {
  readonly name: string
  /** Alerts that were firing, and are resolved. */
  readonly resolved: number
  /** Events that the sinks of the bundle have yet to get. */
  readonly waiting: number
}

/** Removes the active and the staged version of a bundle from every partition. An interrupted call can be repeated.
 *  @throws ERR_BUNDLE_UNKNOWN; ERR_GATE_CLOSED. */
export async function removeBundle(
  { node, partitions, peers }: Pick<Services, 'node' | 'partitions' | 'peers'>,
  removal: Removal,
): Promise<RemovalAnswer> {
  const { name } = removal
  assertGateOpen(node, 'removing a bundle')
  const views = (await partitions.forReading(await partitions.caughtUp())).map(({ view }) => view)
  const own = <Item extends { name: string }>(items: readonly Item[]): Item[] =>
    items.filter((item) => item.name === name)
  const isOwnSink = ({ key }: { key: string }): boolean => key.startsWith(`${name}/`)
  const isKnown = views.some(
    ({ bundles, staged, sinks }) =>
      own([...bundles, ...staged]).length > 0 || sinks.some(isOwnSink),
  )
  if (!isKnown) {
    const message = `there is no bundle ${name}; \`ceptra status\` lists them`
    throw new CeptraError('ERR_BUNDLE_UNKNOWN', message)
  }
  const barrier = node.control.barriers().find(({ id }) => id === name)
  if (barrier !== undefined) {
    await node.control.withdrawBarrier(barrier).catch((error: unknown) => {
      // A barrier that has passed is cleared by itself once no partition has its version staged.
      if (!hasCode(error, 'ERR_BARRIER') && !hasCode(error, 'ERR_NOT_FOUND')) throw error
    })
  }
  const body = JSON.stringify(removal)
  await Promise.all(partitions.all().map((partition) => peers.propose(partition, 'remove', body)))
  const sinks = (await partitions.forReading()).flatMap(({ view }) => view.sinks.filter(isOwnSink))
  return {
    name,
    resolved: views.flatMap(({ bundles }) => own(bundles)).reduce((n, b) => n + b.alerts, 0),
    waiting: sinks.reduce((sum, { backlog }) => sum + backlog, 0),
  }
}
