import { randomBytes, randomUUID } from 'node:crypto'
import { ClustorError } from 'clustor'
import { CratonError } from '../../core/errors.js'
import type { Command, Founding } from '../../core/command.js'
import { canonicalText } from '../../core/event.js'
import { textHash } from '../../core/record.js'
import { readFounding, readTenant, restoredKey } from '../../core/state.js'
import type { MasterKey } from '../../keys/master-key.js'
import type { MasterKeys } from '../../keys/master-keys.js'
import { TenantKeys, withSalt } from '../../keys/tenant-keys.js'
import type { Replica } from './replica.js'

const keyBytes = 32
const catchUpMs = 10_000

/** What agreeing needs of the node. */
export interface FoundingParts {
  readonly cluster: string
  /** This node has just left its cluster to go on alone. */
  readonly hasRecovered: boolean
  /** Gets null when this node is to found the log. */
  readonly openMaster: (founding: Founding | null) => Promise<MasterKeys>
}

/** What the log was founded with, and the key that opens it. The leader of an empty log founds it, with a first tenant. That of a log that
 *  was restored, or that lost its majority, begins a new origin: the old one may have signed what is not here. */
export async function agreeOnFounding(
  replica: Replica,
  { cluster, hasRecovered, openMaster }: FoundingParts,
): Promise<{ readonly founding: Founding; readonly master: MasterKeys }> {
  const { state } = replica.log
  let isForced = hasRecovered
  for (;;) {
    if (replica.isClosed) throw new CratonError('unavailable', 'the node was closed')
    const founding = readFounding(state)
    const { size } = replica.log
    const isRestored = state.get(restoredKey) !== undefined
    const isLeader = replica.status().role === 'leader'
    if (founding !== null && !isRestored && !isForced) {
      return { founding, master: await openMaster(founding) }
    }
    if (!isLeader || !(await isCaughtUp(replica, size))) await replica.changed(50)
    else if (founding === null)
      await proposeSometime(replica, await found(cluster, await openMaster(null)))
    else {
      const reason = isRestored ? 'restored' : 'majority-lost'
      await proposeSometime(
        replica,
        await recover(replica, founding, await openMaster(founding), reason),
      )
      isForced = false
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

/** Says in the log itself that it goes on from here. */
async function recover(
  { log }: Replica,
  { origin: before }: Founding,
  master: MasterKey,
  reason: 'restored' | 'majority-lost',
): Promise<Command> {
  const root = log.root().toString('base64')
  const origin = nextOrigin(before)
  const time = new Date().toISOString()
  const keys = new TenantKeys(await master.unwrap(readTenant(log.state, 1)?.key ?? ''))
  const text = canonicalText({
    specversion: '1.0',
    id: randomUUID(),
    source: '/craton',
    type: 'craton.recovery',
    subject: '$recovery',
    time,
    data: { reason, before, origin, position: String(log.size - 1), root },
  })
  const salted = withSalt(text)
  const event = {
    stream: keys.streamId('$recovery'),
    stored: keys.seal(null, salted),
    content: textHash(salted),
  }
  const command = { time, tenant: 1, events: [event], recovery: { origin, size: log.size } }
  // No entry holds what came from a backup. Once the first entries are forgotten, an empty node gets a snapshot in their place.
  return reason === 'restored' ? { ...command, forget: true } : command
}

/** `craton/shop/4f3ac2` is followed by `craton/shop/4f3ac2/2`. */
export function nextOrigin(origin: string): string {
  const [name = '', cluster = '', founded = '', count = '1'] = origin.split('/')
  return [name, cluster, founded, Number(count) + 1].join('/')
}
