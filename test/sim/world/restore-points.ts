/** The times and entries to which a backup must be restorable, with what was acknowledged by then. It needs no rollback. */
import { integerBetween } from '../../../src/base/random.js'
import type { Random } from '../../../src/base/random.js'
import { openArchive } from '../../../src/snapshot/backup/archive.js'
import { stepMsMin } from '../../../src/snapshot/backup/clock-steps.js'
import { numberIn, succeed } from '../../campaign/operations/commands.js'
import { eventually } from '../../campaign/violation.js'
import type { WorldOperator } from './operator.js'
import { readRows, startNode } from './restored-copy.js'
import { check, checkEqual } from './workload/checks.js'
import { typedPartition } from './workload/tally.js'
import type { Row } from './workload/tally.js'

interface Moment {
  readonly atMs: number
  /** The last acknowledged entry of the key-value partition. */
  readonly version: number
  /** Of the typed partition, as far as its clients have seen. */
  readonly rowCount: number
  /** The last entry that any node has of the key-value partition. */
  readonly lastIndex: number
}

interface Restored {
  readonly name: string
  readonly index: number
  readonly warnings: string
}

/** Only these warnings excuse a missing write. A key-value entry has no time of its own, and an entry in a gap has no object. */
const excuses = {
  default: /does not say when they were written|has a gap/,
  [typedPartition]: /has a gap/,
}

export class RestorePoints {
  readonly #operator: WorldOperator
  readonly #random: Random
  readonly #moments: Moment[] = []
  readonly #backups: { readonly partition: string; readonly index: number }[] = []
  #earlierKeys = new Set<string>()

  constructor(operator: WorldOperator, random: Random) {
    this.#operator = operator
    this.#random = random
  }

  now(): Moment {
    const { live, typed, program, nodes } = this.#operator
    const version = live.get('default')!.workload.lastVersion
    const replicas = program.statusesOn(nodes.names).filter((each) => each.partition === 'default')
    const lastIndex = Math.max(0, ...replicas.map((each) => each.lastIndex))
    return { atMs: Date.now() + 1, version, rowCount: typed.seenCount, lastIndex }
  }

  noteTime(): void {
    this.#moments.push(this.now())
  }

  /** `backup create` has reported this entry. */
  noteBackup(partition: string, index: number): void {
    this.#backups.push({ partition, index })
  }

  /** Earlier steps may have abandoned the histories of the snapshots that the backup has now. */
  async ignoreEarlierSnapshots(): Promise<void> {
    this.#earlierKeys = new Set(await this.#keys())
  }

  /** @throws Violation unless the end of the backup has what was acknowledged by that moment. */
  async checkEnd({ version, rowCount }: Moment): Promise<void> {
    const { index } = await this.#restore('default')
    check(index >= version, `the backup ends at entry ${index}, before the acknowledged ${version}`)
    const { length } = await this.#rowsOf(await this.#restore(typedPartition))
    check(length >= rowCount, `the backup has ${length} of ${rowCount} acknowledged rows`)
  }

  /** Restores every requested backup, every snapshot and the noted times, at which the clocks were right.
   *  @param startedCount starting a node is expensive, so the typed partition is checked only for so many times. @throws Violation */
  async checkAll(startedCount: number): Promise<void> {
    const { nodes } = this.#operator
    await succeed(nodes, 'backup', 'verify', nodes.backupDir)
    for (const { partition, index } of [...this.#backups, ...(await this.#snapshots())]) {
      const { warnings } = await this.#restore(partition, `--index=${index}`)
      check(!warnings.includes('damaged'), warnings)
    }
    for (const moment of this.#moments) await this.#checkKeys(moment)
    const rows = await eventually(`${typedPartition} is readable`, () =>
      nodes.ask(nodes.names, readRows),
    )
    const left = [...this.#moments]
    for (let count = 0; count < startedCount && left.length > 0; count++) {
      const [moment] = left.splice(integerBetween(this.#random, 0, left.length - 1), 1)
      await this.#checkRows(moment!, rows)
    }
  }

  /** Restores the noted times, around which a clock has stepped. Each has the acknowledged writes, or names the index that has them.
   *  @param options `isExact`: one leader has seen the step and its undoing, so that nothing is missing, and no later write is included.
   *  @throws Violation */
  async checkSteppedTimes({ isExact }: { readonly isExact: boolean }): Promise<void> {
    for (const { atMs, version } of this.#moments) {
      const { index, warnings } = await this.#restore('default', atFlag(atMs))
      const cause = isExact ? excuses.default.source : '.'
      const omission = new RegExp(`to (\\d+) were left out[^;]*(?:${cause})`).exec(warnings)
      check(
        Math.max(index, Number(omission?.[1] ?? 0)) >= version,
        `${atFlag(atMs)} ends at entry ${index}, before the acknowledged ${version}: ${warnings}`,
      )
      const later = this.#moments.find((each) => each.atMs > atMs + stepMsMin)
      if (isExact && later !== undefined)
        check(index <= later.lastIndex, `${atFlag(atMs)} has the later entry ${index}`)
    }
  }

  /** Later checks concern only the times that are noted from now on. */
  forgetTimes(): void {
    this.#moments.length = 0
  }

  async #keys(): Promise<readonly string[]> {
    return (await openArchive(this.#operator.nodes.backupDir)).list('')
  }

  async #snapshots(): Promise<{ partition: string; index: number }[]> {
    const keys = (await this.#keys()).filter((key) => !this.#earlierKeys.has(key))
    return keys.flatMap((key) => {
      const [, partition, index] = /^\w+\/([a-z]+)\/.*\/(\d+)-\d+\/manifest\.json$/.exec(key) ?? []
      return partition === undefined ? [] : { partition, index: Number(index) }
    })
  }

  async #checkKeys({ atMs, version }: Moment): Promise<void> {
    const { index, warnings } = await this.#restore('default', atFlag(atMs))
    check(
      index >= version || excuses.default.test(warnings),
      `${atFlag(atMs)} ends at entry ${index}, before the acknowledged ${version}: ${warnings}`,
    )
  }

  async #checkRows({ atMs, rowCount }: Moment, all: readonly Row[]): Promise<void> {
    const restored = await this.#restore(typedPartition, atFlag(atMs))
    // The restored node fires timers of its own.
    const rows = (await this.#rowsOf(restored)).filter(
      ({ kind, now }) => kind !== 'settle' || now <= atMs,
    )
    // It also runs a migration that the cluster ran only after that time, or has yet to run.
    const wasMigrated = all.slice(0, rows.length).some(({ kind }) => kind === 'migrate')
    if (rows.at(-1)?.kind === 'migrate' && !wasMigrated) rows.pop()
    check(
      rows.length >= rowCount || excuses[typedPartition].test(restored.warnings),
      `${atFlag(atMs)} has ${rows.length} of ${rowCount} acknowledged rows: ${restored.warnings}`,
    )
    for (const [at, row] of rows.entries()) {
      checkEqual(`row ${at + 1} of ${atFlag(atMs)}`, row, all[at])
      check(row.now <= atMs, `${atFlag(atMs)} has a row that is ${row.now - atMs} ms later`)
    }
  }

  async #restore(partition: string, ...target: readonly string[]): Promise<Restored> {
    const { nodes } = this.#operator
    const name = nodes.nextCopyName()
    const flags = [`--partition=${partition}`, `--to=${nodes.dataDir(name)}`, `--cluster=${name}`]
    const words = ['backup', 'restore', nodes.backupDir, ...flags, ...target, '--json']
    const { code, stdout, stderr } = await nodes.command(...words)
    check(code === 0, `clustor ${words.join(' ')} failed: ${stderr}${stdout}`)
    return { name, index: numberIn(stdout, 'index'), warnings: `${stderr}${stdout}` }
  }

  async #rowsOf({ name }: Restored): Promise<readonly Row[]> {
    await using node = await startNode(this.#operator, name)
    return await eventually(`${name} is readable`, () => readRows(node.client))
  }
}

const atFlag = (atMs: number): string => `--at=${new Date(atMs).toISOString()}`
