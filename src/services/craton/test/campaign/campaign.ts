import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { readFile, rename, rm } from 'node:fs/promises'
import path from 'node:path'
import { until } from 'clustor/testing'
import { createArchive } from '../../backup/archive.js'
import type { BackupManifest } from '../../backup/manifest.js'
import { manifestName } from '../../backup/manifest.js'
import { restore } from '../../backup/restore.js'
import { keys } from '../../core/state.js'
import type { PostgresServer } from '../process/postgres-server.js'
import type { LocalNode } from '../recovery/local-node.js'
import type { Signed } from './checks.js'
import {
  checkOrigin,
  checkPositions,
  checkRevoked,
  checkState,
  checkTables,
  checkTraces,
  patiently,
} from './checks.js'
import { copyAsKilled } from './disk.js'
import type { History } from './model.js'
import { cursorOf, cutHistory, secretOf, splitsAppend } from './model.js'

interface Backup {
  readonly source: string
  readonly history: History
}

/** Every seed plays each of these once, in its own order, with appends between them. */
const deck = [
  'erase',
  'erase',
  'migrate',
  'revoke',
  'snapshot',
  'ship',
  'restore',
  'restore',
  'replaceDisks',
  'force',
  'kill',
] as const

/** One seed: it drives a cluster and a model, and compares them after every step. */
export class Campaign {
  /** The steps so far, for the report of a failure. */
  readonly steps: string[] = []
  readonly #nodes: readonly LocalNode[]
  /** The node that takes the requests and is backed up. */
  readonly #node: LocalNode
  readonly #server: PostgresServer | null
  readonly #seed: number
  readonly #signed: Signed = new Map()
  readonly #backups: Backup[] = []
  readonly #erased = new Set<string>()
  readonly #erasedKeys: string[] = []
  readonly #revoked: string[] = []
  #history: History = { appends: [], migrations: [] }
  #drawCount = 0

  constructor(seed: number, nodes: readonly LocalNode[], server: PostgresServer | null) {
    this.#seed = seed
    this.#nodes = nodes
    this.#node = this.#pick(nodes)
    this.#server = server
  }

  async run(): Promise<void> {
    const drawn = deck.map((step) => ({ step, rank: this.#below(1000) }))
    const steps = drawn.sort((one, other) => one.rank - other.rank).map(({ step }) => step)
    for (const step of ['snapshot', ...steps] as const) {
      this.steps.push(step)
      for (let count = 1 + this.#below(2); count > 0; count -= 1) await this.#append()
      await checkOrigin(this.#node, this.#signed)
      await this[step]()
      await this.#check()
    }
    this.steps.push('the last erasure')
    await this.#append()
    await this.#awaitErasure(await this.#erase())
  }

  /** Half of the erasures are still under way in the next step. */
  async erase(): Promise<void> {
    const job = await this.#erase()
    if (this.#below(2) === 0) await this.#awaitErasure(job)
  }

  async migrate(): Promise<void> {
    const table = `notes_${this.steps.length}`
    const sql = `CREATE TABLE ${table} (at int, note text); CREATE RULE ${table} AS ON INSERT TO events
      WHERE NEW.type = 'Noted' DO ALSO INSERT INTO ${table} VALUES (NEW.position, NEW.data->>0)`
    const { position } = await this.#node.client.migrate(table, sql)
    const migrations = [...this.#history.migrations, { table, position: Number(position) }]
    this.#history = { ...this.#history, migrations }
  }

  async revoke(): Promise<void> {
    const serial = `A${this.steps.length}`
    const { cluster } = this.#node.services.replica.node
    await cluster.revokeCertificate({ serial, untilMs: Date.now() + 86_400_000 })
    this.#revoked.push(serial)
  }

  async snapshot(): Promise<void> {
    const source = path.join(this.#node.folder, `snapshot-${this.steps.length}.tar.gz`)
    const { size } = this.#node.services.replica.log
    const wanted = size - 1 - this.#below(Math.min(size, 6))
    const { position } = await createArchive(this.#node.directory, source, wanted)
    assert.deepEqual(cutHistory(this.#history, position + 1), cutHistory(this.#history, wanted + 1))
    this.#keep(source, position)
  }

  /** The node is stopped, so that the newest appends are not in a complete segment. The rest is shipped. */
  async ship(): Promise<void> {
    await this.#node.client.call('POST', '/v1/log/seal')
    await this.#append()
    await checkOrigin(this.#node, this.#signed)
    await this.#node.stop()
    const name = `stream-${this.steps.length}`
    const source = path.join(this.#node.folder, name)
    await assert.rejects(this.#node.ship(name), { code: 'unavailable', message: /backup ends at/ })
    await this.#node.start()
    const text = await readFile(path.join(source, manifestName), 'utf8')
    this.#keep(source, (JSON.parse(text) as BackupManifest).position)
  }

  async restore(): Promise<void> {
    const { source, history } = this.#pick(this.#backups)
    await this.#each((node) => node.stop())
    await this.#each(({ directory }) => restore({ source, dataDirectory: directory }))
    await this.#each((node) => node.start())
    this.#history = history
    await this.#assertNewOrigin()
  }

  /** Only one backup, and not always the restored one, knows of the last erasures. */
  async replaceDisks(): Promise<void> {
    await this.#node.forget(this.#pick(this.#backups).source)
    await this.#each((node) => node.loseDisk())
    await this.restore()
  }

  /** In a cluster the survivor lags: it misses an append and an erasure. */
  async force(): Promise<void> {
    const survivor = this.#pick(this.#nodes)
    const others = this.#nodes.filter((node) => node !== survivor)
    await survivor.subjects()
    await survivor.stop()
    const [other] = others
    const kept = this.#history
    if (other !== undefined) {
      await until(() => other.subjects())
      await this.#erase(other)
      await this.#append(other)
      for (const node of others) await checkOrigin(node, this.#signed)
    }
    await Promise.all(others.map((node) => node.stop()))
    await survivor.force()
    await survivor.start()
    const origin = await survivor.origin()
    for (const node of others) {
      await node.start()
      await until(async () => (await node.origin()) === origin, patiently)
    }
    this.#history = kept
    await this.#assertNewOrigin()
  }

  async kill(): Promise<void> {
    for (const { directory } of this.#nodes) copyAsKilled(directory, `${directory}.killed`)
    await this.#each((node) => node.stop())
    await this.#each(async (node) => {
      await rm(node.directory, { recursive: true })
      await rename(`${node.directory}.killed`, node.directory)
      await node.start()
    })
  }

  async #append(node = this.#node): Promise<void> {
    const people = Array.from({ length: 1 + this.#below(3) }, () => this.#newOrKnownPerson())
    const events = people.map((subject) => ({ subject, type: 'Noted', data: secretOf(subject) }))
    const from = cursorOf(this.#history)
    const to = Math.max(from, this.#history.appends.at(-1)?.last ?? -1)
    const { position } = await node.client.append({
      events,
      cursor: { name: 'consumer', from, to },
    })
    const last = Number(position)
    const append = { first: last - people.length + 1, last, people, cursor: to }
    this.#history = { ...this.#history, appends: [...this.#history.appends, append] }
  }

  #newOrKnownPerson(): string {
    const living = this.#living()
    return living.length > 0 && this.#below(2) === 0
      ? this.#pick(living)
      : `person-${this.#drawCount}-x`
  }

  #living(): string[] {
    return this.#history.appends
      .flatMap(({ people }) => people)
      .filter((name) => !this.#erased.has(name))
  }

  /** @returns the job. */
  async #erase(node = this.#node): Promise<string> {
    const person = this.#pick(this.#living())
    const { replica, tenants } = node.services
    await replica.barrier()
    const pseudonym = (await tenants.keys(1)).streamId(person)
    this.#erasedKeys.push(
      ...(replica.log.state.get(keys.streamKeys(1, pseudonym))?.split(' ') ?? []),
    )
    this.#erased.add(person)
    return (await node.client.erase(person)).job
  }

  /** Deletes only the folders that the job names. */
  async #awaitErasure(job: string): Promise<void> {
    await until(async () => {
      const { state, waits_for: reasons } = await this.#node.client.job(job)
      for (const [at, node] of this.#nodes.entries()) {
        const named = reasons.find((reason) => reason.startsWith(`node ${at + 1} may have the key`))
        for (const name of named?.match(/\S*damaged-\d+/g) ?? [])
          await rm(path.join(node.directory, name), { recursive: true })
      }
      return state === 'done'
    }, patiently)
    for (const { source } of this.#backups) await this.#node.forget(source)
    const places = { folder: this.#node.folder, server: this.#server }
    await checkTraces(places, this.#erased, this.#erasedKeys)
    await checkTables(this.#node, this.#history, this.#erased)
  }

  #keep(source: string, position: number): void {
    assert(!splitsAppend(this.#history, position + 1), `${source} splits an append`)
    this.#backups.push({ source, history: cutHistory(this.#history, position + 1) })
  }

  async #assertNewOrigin(): Promise<void> {
    assert(!this.#signed.has(await this.#node.origin()), 'a new history has an old origin')
  }

  async #check(): Promise<void> {
    for (const node of this.#nodes) {
      // After a restart, reads wait for an election.
      await until(() => node.subjects())
      await checkOrigin(node, this.#signed)
      await checkState(node, this.#history, this.#erased)
      await checkRevoked(node, this.#revoked)
    }
    await checkPositions(this.#node, this.#signed)
  }

  async #each(work: (node: LocalNode) => Promise<unknown>): Promise<void> {
    await Promise.all(this.#nodes.map(work))
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#below(items.length)] as Item
  }

  #below(limit: number): number {
    this.#drawCount += 1
    return hash('sha256', `${this.#seed} ${this.#drawCount}`, 'buffer').readUInt32BE() % limit
  }
}
