/** Tells operators which interactive transaction keeps the other writers waiting. Each node watches those that run on its replica. */
import { nameOfSql } from './client-sql.js'
import type { StepList } from './steps.js'
import type { LossCause } from './transactions.js'

/** One transaction, from when it gets the write lock to its end. */
export interface WatchedTransaction {
  note(request: StepList): void
  /** Only the first call counts. @param loss why it was rolled back, if that was not for its SQL. */
  end(loss?: LossCause | null): void
}

/** Without their values. */
export interface HolderStatements {
  /** The last one; null before the first. */
  readonly statement: string | null
  /** Only a mount reports it. */
  readonly lastWrite?: string | null
}

/** The transaction that has held the writer for long, or else the last one that has expired. */
export interface HolderReport extends HolderStatements {
  readonly client: string
  readonly heldMs: number
  readonly isOpen: boolean
  /** Within the last minute. */
  readonly expiredCount: number
}

interface Holder {
  readonly client: string
  readonly startMs: number
  sql: string | undefined
  readonly statementsOf: (() => HolderStatements) | undefined
}

interface Expiry {
  readonly atMs: number
  readonly report: Pick<HolderReport, 'client' | 'statement' | 'lastWrite' | 'heldMs'>
}

const reportedMsMin = 1_000
const memoryMs = 60_000
const watches = new WeakMap<object, WriterWatch>()

export function writerWatchOf(machine: object): WriterWatch {
  const known = watches.get(machine)
  if (known !== undefined) return known
  const watch = new WriterWatch()
  watches.set(machine, watch)
  return watch
}

export class WriterWatch {
  /** The transactions that wait for the write lock on the leader, apart from local ones. */
  waitingCount = 0
  /** Of the transactions that have ended. */
  readonly totals = { count: 0, expiredCount: 0, heldMs: 0 }
  readonly lossCounts = new Map<LossCause, number>()
  #holder: Holder | null = null
  #expired: Expiry[] = []

  /** 0 while no transaction is open. */
  get openMs(): number {
    return this.#holder === null ? 0 : Math.round(performance.now() - this.#holder.startMs)
  }

  /** Of the open transaction. */
  get client(): string | undefined {
    return this.#holder?.client
  }

  /** @param statementsOf is for a transaction that runs on another thread, and so makes no `note`. */
  begin(
    client = "this node's own process",
    statementsOf?: () => HolderStatements,
  ): WatchedTransaction {
    const holder: Holder = { client, startMs: performance.now(), sql: undefined, statementsOf }
    this.#holder = holder
    return {
      note: ({ steps }) => {
        holder.sql = steps.at(-1)?.sql ?? holder.sql
      },
      end: (loss = null) => {
        if (this.#holder === holder) this.#end(holder, loss)
      },
    }
  }

  countLoss(loss: LossCause | null): void {
    if (loss !== null && loss !== 'withdrawn')
      this.lossCounts.set(loss, (this.lossCounts.get(loss) ?? 0) + 1)
  }

  report(): HolderReport | null {
    const expired = this.#recentlyExpired()
    const [last, expiredCount] = [expired.at(-1), expired.length]
    const holder = this.#holder
    if (holder !== null && this.openMs >= reportedMsMin)
      return { ...describe(holder), heldMs: this.openMs, isOpen: true, expiredCount }
    return last === undefined ? null : { ...last.report, isOpen: false, expiredCount }
  }

  #end(holder: Holder, loss: LossCause | null): void {
    const atMs = performance.now()
    const heldMs = atMs - holder.startMs
    this.#holder = null
    this.totals.count += 1
    this.totals.heldMs += heldMs
    this.countLoss(loss)
    if (loss !== 'idle' && loss !== 'too-long') return
    this.totals.expiredCount += 1
    const report = { ...describe(holder), heldMs: Math.round(heldMs) }
    this.#expired = [...this.#recentlyExpired(), { atMs, report }]
  }

  #recentlyExpired(): Expiry[] {
    return this.#expired.filter(({ atMs }) => performance.now() - atMs < memoryMs)
  }
}

const describe = ({
  client,
  sql,
  statementsOf,
}: Holder): HolderStatements & { readonly client: string } => ({
  client,
  ...(statementsOf?.() ?? { statement: sql === undefined ? null : nameOfSql(sql) }),
})
