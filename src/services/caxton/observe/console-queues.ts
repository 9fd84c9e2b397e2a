import type { RowFacts, SectionFacts } from 'clustor/admin'
import type { Resident } from '../state/agents.js'
import { busyInstances } from '../state/instances.js'

interface Counts {
  readonly arrived: number
  readonly handled: number
}

const windowMs = 10_000
const rowsMax = 20

/** The mailboxes of the whole cluster, for the console. Rates come from the replicated counters at earlier looks, so they cost nothing while nobody looks. */
export class ConsoleQueues {
  #looks: { readonly atMs: number; readonly counts: ReadonlyMap<string, Counts> }[] = []

  /** Of many agents those with the fullest mailboxes, in the order of their names. */
  show(residents: readonly Resident[], nowMs: number): SectionFacts {
    this.#looks = this.#looks.filter(({ atMs }) => atMs < nowMs && atMs >= nowMs - windowMs)
    const rows = residents
      .toSorted((a, b) => b.totals.waiting - a.totals.waiting)
      .slice(0, rowsMax)
      .sort((a, b) => a.agent.name.localeCompare(b.agent.name))
      .map((resident) => this.#rowOf(resident, nowMs))
    const counts = new Map(residents.map((each) => [each.agent.id, countsOf(each)]))
    this.#looks.push({ atMs: nowMs, counts })
    return {
      title: 'Queues',
      aside: rows.length < residents.length ? `the fullest ${rowsMax}` : 'each beside its limit',
      table: { head: ['agent', 'waiting', '#', '#oldest', '#in/s', '#out/s'], rows },
    }
  }

  #rowOf(resident: Resident, nowMs: number): RowFacts {
    const { agent, totals } = resident
    const boxes = busyInstances(resident).map(({ mailbox }) => mailbox)
    const fullest = boxes.reduce((most, { length }) => Math.max(most, length), 0)
    const since = boxes.reduce((least, [first]) => Math.min(least, first?.at ?? nowMs), nowMs)
    const [first] = this.#looks
    const before = first?.counts.get(agent.id)
    const rate = (of: keyof Counts): string =>
      first && before
        ? tenths((1_000 * (countsOf(resident)[of] - before[of])) / (nowMs - first.atMs))
        : '–'
    const limit = agent.limits.mailbox
    const gauge = { share: fullest / limit, text: `${fullest} of at most ${limit}` }
    const oldest = fullest > 0 ? `${tenths((nowMs - since) / 1_000)} s` : '–'
    return {
      cells: [agent.name, gauge, String(totals.waiting), oldest, rate('arrived'), rate('handled')],
    }
  }
}

/** A message that ends as a dead letter counts as neither. */
function countsOf({ agent: { turns, failures }, totals }: Resident): Counts {
  return { arrived: turns - failures + totals.waiting, handled: turns - failures }
}

const tenths = (value: number): string => Math.max(0, value).toFixed(1)
