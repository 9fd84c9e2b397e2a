/** The one way in which a partition gets other files and a new epoch (docs/explanation/new-history.md). */
import path from 'node:path'

import type { KeyRing } from '../../wal/key-ring.js'
import { readAnyNodeFile } from '../members/node-file.js'
import { swapIn } from '../replicas/copies.js'
import { noteOrigin } from '../replicas/copy-origin.js'
import { writeRollbackFile } from '../replicas/rollback-file.js'
import type { HistoryEnd } from '../replicas/rollback-file.js'
import { inspectSurvivor, usesGate } from '../replicas/survivor.js'
import type { Survivor } from '../replicas/survivor.js'
import { assertComplete } from './complete-replica.js'
import { forceReplica } from './force-recovery.js'
import type { ForcedRecovery } from './force-recovery.js'
import { ledgerCodecOf } from './ledger-codec.js'
import type { LedgerCodec } from './ledger-codec.js'
import { staging } from './restore-backup.js'

/** What is known of the history that ends. */
export interface OldHistory {
  readonly epoch: number
  readonly lastIndex: number
  /** Present if other replicas may still run in it. The node fences them when it starts. */
  readonly unfenced?: readonly HistoryEnd[]
}

/** The steps that differ between recoveries. */
export interface NewHistory<Staged> {
  readonly dataDir: string
  readonly partition: string
  readonly keys: KeyRing | undefined
  /** Writes a replica into a new directory. */
  stage(directory: string, ledgerCodec: LedgerCodec): Promise<Staged>
  /** Throws if the partition's state machine cannot run that replica. A stopped node has no code to ask. */
  check?(staged: Survivor): Promise<void>
  /** Ends the old history. Nothing has changed before this is called. */
  end(staged: Staged): Promise<OldHistory>
  /** Runs the exchange of the directories while the partition is closed. A stopped node needs none. */
  whileClosed?(
    exchange: () => Promise<void>,
    begun: Pick<BegunHistory<Staged>, 'old' | 'forced'>,
  ): Promise<void>
}

interface BegunHistory<Staged> {
  readonly staged: Staged
  readonly old: OldHistory
  readonly forced: ForcedRecovery
  /** Where the partition's previous files are. */
  readonly aside: string
}

/** Deletes nothing, and may be repeated after an interruption. */
export function beginHistory<Staged>(steps: NewHistory<Staged>): Promise<BegunHistory<Staged>> {
  const { dataDir, partition, keys } = steps
  return staging({ to: dataDir, partition }, async (directory) => {
    const ledgerCodec = await ledgerCodecOf(
      path.join(dataDir, '_control'),
      path.join(dataDir, partition),
    )
    const staged = await steps.stage(directory, ledgerCodec)
    const replica = await inspectSurvivor(directory, { keys })
    await assertComplete(replica, keys)
    await steps.check?.(replica)
    const old = await steps.end(staged)
    const forced = await forceReplica(dataDir, directory, {
      keys,
      epochBefore: old.epoch,
      lastIndexBefore: old.lastIndex,
    })
    const { belonging, held } = readAnyNodeFile(dataDir) ?? {}
    const hasPeers =
      belonging?.partitions.some(({ name }) => name === partition) === true &&
      belonging.members.length > 1
    if (hasPeers && usesGate(dataDir, 'guarded-rollbacks')) {
      await writeRollbackFile(directory, {
        epoch: forced.epoch,
        index: forced.index,
        abandons: old.unfenced ?? null,
      })
    }
    let aside = ''
    const exchange = async (): Promise<void> => {
      await noteOrigin(dataDir, partition, {
        clusterId: belonging?.clusterId ?? null,
        created: held?.[partition] ?? 0,
      })
      aside = await swapIn(dataDir, partition, directory)
    }
    await (steps.whileClosed?.(exchange, { old, forced }) ?? exchange())
    return { staged, old, forced, aside }
  })
}
