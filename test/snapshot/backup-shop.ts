import { mkdtempSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'

import { KeyValueMachine } from '../../src/key-value/machine.js'
import { Node } from '../../src/node/node.js'
import type { NodeOptions } from '../../src/node/node-options.js'
import { restoreBackup } from '../../src/node/recovery/restore-backup.js'
import type { RestoredPartition, RestoreOptions } from '../../src/node/recovery/restore-backup.js'
import type { Partition } from '../../src/replica/replica.js'
import { putCommand } from '../cluster/loopback-cluster.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

export type Store = Partition<KeyValueMachine>

export const nodeOptions = {
  nodeId: 'n1',
  listen: '127.0.0.1:0',
  clientListen: '127.0.0.1:0',
  segmentBytes: 64 * 1024,
  payloadBytesMax: 16 * 1024,
  ledgerBytesMax: 64 * 1024,
  logKeepBytes: 0,
  // Uploads happen when a test asks for them.
  backupLagMs: 3_600_000,
}

/** A cluster `shop` of one node that opens the partition `orders` itself and backs it up. */
export class BackupShop {
  readonly directory: string
  readonly place: string
  readonly dataDir: string
  readonly #t: ExecutionContext
  #keyCount = 0

  constructor(t: ExecutionContext) {
    this.#t = t
    this.directory = temporaryDirectory(t)
    this.place = join(this.directory, 'backup')
    this.dataDir = join(this.directory, 'n1')
  }

  async start(options: Partial<NodeOptions> = {}): Promise<{ node: Node; orders: Store }> {
    const own = { cluster: 'shop', dataDir: this.dataDir, backupTo: this.place }
    return await this.#open({ ...nodeOptions, ...own, ...options })
  }

  /** Writes new keys and backs them up. A few calls fill a segment. @returns the last entry in the backup. */
  async write(orders: Store, count = 5): Promise<number> {
    const puts = Array.from({ length: count }, () =>
      orders.propose(putCommand(`k${this.#keyCount++}`, 'v'.repeat(8_000))),
    )
    await Promise.all(puts)
    return (await orders.snapshots.backUp()).index ?? 0
  }

  /** Takes a snapshot and backs it up. */
  async snapshot(orders: Store): Promise<void> {
    await orders.snapshot()
    await orders.snapshots.backUp()
  }

  /** The keys of the objects in the backup. */
  objects(pattern = /./): string[] {
    return readdirSync(this.place, { recursive: true, encoding: 'utf8' })
      .filter((key) => pattern.test(key) && statSync(join(this.place, key)).isFile())
      .sort()
  }

  async restore(target: Partial<RestoreOptions> = {}): Promise<RestoredPartition & { to: string }> {
    const to = mkdtempSync(join(this.directory, 'restored-'))
    const names = { cluster: 'shop', partition: 'orders', newCluster: 'again' }
    return { to, ...(await restoreBackup({ ...names, from: this.place, to, ...target })) }
  }

  /** How many keys a node finds after a restore. */
  async restoredKeys(target: Partial<RestoreOptions> = {}): Promise<number> {
    const { to } = await this.restore(target)
    const { node, orders } = await this.#open({ ...nodeOptions, cluster: 'again', dataDir: to })
    const count = await orders.read((machine) => machine.keyCount)
    await node.close()
    return count
  }

  async #open(options: NodeOptions): Promise<{ node: Node; orders: Store }> {
    const node = await Node.open(options)
    this.#t.teardown(() => node.close())
    const orders = await node.openPartition('orders', { stateMachine: () => new KeyValueMachine() })
    while (orders.status().role !== 'leader') await orders.nextChange()
    return { node, orders }
  }
}

/** A time after everything that has happened, and before everything that will. */
export async function noteTime(): Promise<number> {
  const pause = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, 5))
  await pause()
  const nowMs = Date.now()
  await pause()
  return nowMs
}
