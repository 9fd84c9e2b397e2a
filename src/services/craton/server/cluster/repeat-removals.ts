/** After a recovery, a node brings the erasures and revocations that it carries into the cluster. It does not serve before that. */
import { setTimeout } from 'node:timers/promises'
import { readRevocations } from 'clustor'
import { CratonError } from '../../core/errors.js'
import { logNameOf } from '../../core/origin.js'
import type { Removals } from '../../core/removals.js'
import { erasedByTenant, erasedTenants, noRemovals } from '../../core/removals.js'
import { keys } from '../../core/state.js'
import { readCarried, writeCarried } from '../../store/carried-removals.js'
import type { Services } from '../services.js'
import { engineDirectory } from './engine.js'

const retryMs = 250
/** An election is no reason for a warning. */
const quietMs = 10_000
const answerMs = 60_000
/** Well within the size of a request. */
const pseudonymsAtOnce = 10_000

/** What a node asks the leader to erase again: streams of a tenant, or with its mark the whole tenant. */
export interface Repetition {
  readonly tenant: number
  readonly pseudonyms: readonly string[]
  readonly mark?: string
}

/** Runs on the leader. */
export function repeatErasures(
  { erasures }: Services,
  { tenant, pseudonyms, mark = '' }: Repetition,
): Promise<void> {
  const [erased] = erasedTenants({ erased: [mark] })
  return erased === undefined ? erasures.repeat(tenant, pseudonyms) : erasures.repeatTenant(erased)
}

/** Waits for as long as the cluster cannot take them. @throws unavailable when the node is closed. */
export async function repeatRemovals(services: Services): Promise<void> {
  const { config, logger, replica } = services
  const carried = readCarried(config.storage.data_dir)
  if (carried?.isPending !== true) return
  for (let warnAtMs = performance.now() + quietMs; ;) {
    if (replica.isClosed) throw new CratonError('unavailable', 'the node was closed')
    try {
      await replica.barrier()
      await revoke(services, carried)
      const isSameLog = carried.log === logNameOf(replica.origin)
      const erased = isSameLog ? await erase(services, carried) : []
      await replica.log.flush()
      writeCarried(config.storage.data_dir, { ...carried, ...noRemovals, erased, isPending: false })
      return
    } catch (error) {
      await setTimeout(retryMs)
      if (performance.now() < warnAtMs) continue
      warnAtMs = performance.now() + quietMs
      const message =
        'This node serves once the erasures and revocations from before its recovery are repeated'
      logger.warn({ problem: (error as Error).message }, message)
    }
  }
}

async function revoke({ config, replica }: Services, { revoked }: Removals): Promise<void> {
  const known = readRevocations(engineDirectory(config))
  const missing = Object.entries(revoked).filter(
    ([serial, untilMs]) => !(serial in known) && untilMs > Date.now(),
  )
  for (const [serial, untilMs] of missing)
    await replica.node.cluster.revokeCertificate({ serial, untilMs })
  // The next attempt finds them, once this node has applied them too.
  if (missing.length > 0)
    throw new CratonError('unavailable', 'revocations are not applied here yet')
}

/** @returns the erasures of tenants that the log does not have. */
async function erase(services: Services, removals: Removals): Promise<string[]> {
  const { erasures, replica } = services
  const left: string[][] = []
  for (const erased of erasedTenants(removals)) {
    const { id: tenant, mark } = erased
    while ((await erasures.lacksErasureOf(erased)) || erasures.isUnfinished(tenant)) {
      await askLeader(services, { tenant, pseudonyms: [], mark })
      await replica.barrier()
    }
    if (replica.log.state.get(mark) === undefined) left.push([mark])
  }
  for (const [tenant, streams] of erasedByTenant(removals)) {
    if (replica.log.state.get(keys.tenant(tenant)) === undefined) {
      left.push(streams.map((stream) => keys.streamKeys(tenant, stream)))
      continue
    }
    const missing = await erasures.unrecorded(tenant, streams)
    while (missing.length > 0 || erasures.isUnfinished(tenant)) {
      await askLeader(services, { tenant, pseudonyms: missing.splice(0, pseudonymsAtOnce) })
      await replica.barrier()
    }
  }
  return left.flat()
}

async function askLeader(services: Services, repetition: Repetition): Promise<void> {
  const { members, peers, replica } = services
  const { role, leader } = replica.status()
  if (role === 'leader') return repeatErasures(services, repetition)
  const member = members.byName(leader)
  if (member === undefined) throw new CratonError('unavailable', 'no node leads')
  const answer = await peers.call(member, '/v1/cluster/erasures', {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(repetition),
    timeoutMs: answerMs,
  })
  const text = await answer.text()
  if (answer.status !== 200)
    throw new CratonError('unavailable', `node ${member.id} answered ${answer.status}: ${text}`)
}
