import { randomBytes } from 'node:crypto'
import { ClustorError } from 'clustor'
import { CratonError } from '../../core/errors.js'
import type { Command, Founding } from '../../core/command.js'
import { readFounding } from '../../core/state.js'
import type { MasterKey } from '../../keys/master-key.js'
import type { MasterKeys } from '../../keys/master-keys.js'
import type { Identity } from '../../store/identity.js'
import { findRecoveryReason, recoveryCommand } from './new-history.js'
import type { Replica } from './replica.js'

const keyBytes = 32
const catchUpMs = 10_000

/** What agreeing needs of the node. */
export interface FoundingParts {
  readonly cluster: string
  /** What this node wrote when it last served. */
  readonly identity: Identity | null
  /** Gets null when this node is to found the log. */
  readonly openMaster: (founding: Founding | null) => Promise<MasterKeys>
}

/** What the log was founded with, and the key that opens it. The leader of an empty log founds it, with a first tenant. After a
 *  recovery the leader begins a new origin, and no node serves before it has applied that. */
export async function agreeOnFounding(
  replica: Replica,
  { cluster, identity, openMaster }: FoundingParts,
): Promise<{ readonly founding: Founding; readonly master: MasterKeys }> {
  for (;;) {
    if (replica.isClosed) throw new CratonError('unavailable', 'the node was closed')
    const founding = readFounding(replica.log.state)
    const { size } = replica.log
    const evidence = { origin: founding?.origin ?? '', identity }
    const reason = findRecoveryReason(replica, evidence)
    if (founding !== null && reason === null) {
      return { founding, master: await openMaster(founding) }
    }
    const isLeader = replica.status().role === 'leader'
    if (!isLeader || !(await isCaughtUp(replica, size))) await replica.changed(50)
    else if (founding === null || reason === null)
      await proposeSometime(replica, await found(cluster, await openMaster(null)))
    else {
      const master = await openMaster(founding)
      const command = await recoveryCommand(replica, master, { ...evidence, reason })
      await proposeSometime(replica, command)
    }
  }
}

/** A node that replays its log, or was down, may not have applied a rewrap yet, and the earlier master key may be gone.
 *  @throws unavailable if the key cannot be unwrapped after the node has caught up, or has tried to for 10 s. */
export async function unwrapSigningKey(
  replica: Replica,
  master: MasterKey,
  { signingKey }: Founding,
): Promise<Buffer> {
  try {
    return await master.unwrap(signingKey)
  } catch (error) {
    const endMs = performance.now() + catchUpMs
    const hasCaughtUp = (): Promise<boolean> =>
      replica.barrier().then(
        () => true,
        () => false,
      )
    while (!replica.isClosed && !(await hasCaughtUp()) && performance.now() < endMs)
      await replica.changed(100)
    const newest = readFounding(replica.log.state)?.signingKey ?? signingKey
    if (newest === signingKey) throw error
    return master.unwrap(newest)
  }
}

/** A new leader may have entries still to apply, and a recovery names the size of the log. */
const isCaughtUp = (replica: Replica, size: number): Promise<boolean> =>
  replica.barrier().then(
    () => replica.log.size === size,
    () => false,
  )

/** When the leadership is lost meanwhile, the next leader does it. */
async function proposeSometime(replica: Replica, command: Command): Promise<void> {
  try {
    if (command.forget === true) await replica.coverEntries()
    await replica.propose(command)
  } catch (error) {
    if (!(error instanceof ClustorError) || !error.retryable) throw error
  }
}

async function found(cluster: string, master: MasterKey): Promise<Command> {
  const [signingKey, key] = await Promise.all([
    master.wrap(randomBytes(keyBytes)),
    master.wrap(randomBytes(keyBytes)),
  ])
  const origin = `craton/${cluster}/${randomBytes(4).toString('hex')}`
  return {
    time: new Date().toISOString(),
    tenant: 1,
    events: [],
    founding: { origin, signingKey, accessRules: 'strict' },
    newTenant: { id: 1, name: 'default', key },
  }
}
