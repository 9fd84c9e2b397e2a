import { currentFlags } from '../engine/installed.js'
import { Partition } from '../engine/partition.js'

const eventCount = 100_000
const perRequest = 500
const startMs = 1_700_000_000_000

/** Compares the processor time of an event under 10 and 100 rules, each with its own query. An event feeds one of them. */
export function compareRuleCounts(): string {
  // The fastest of several runs leaves out the compiler and other processes.
  const rounds = Array.from({ length: 4 }, () => [microsecondsOf(10), microsecondsOf(100)] as const)
  const less = Math.min(...rounds.map(([ten]) => ten))
  const more = Math.min(...rounds.map(([, hundred]) => hundred))
  return `${less.toFixed(1)} µs an event with 10, ${more.toFixed(1)} µs with 100: ${(more / less).toFixed(2)} times`
}

function microsecondsOf(ruleCount: number): number {
  const partition = new Partition('p0')
  const definition = JSON.stringify({ text: bundleOf(ruleCount), from: 2, ...currentFlags })
  partition.apply({ kind: 'define', leaderMs: startMs, body: definition }, 1)
  partition.apply({ kind: 'activate', leaderMs: startMs, body: 'rules' }, 2)
  const lineOf = (number: number): string =>
    JSON.stringify({
      id: `e${number}`,
      source: `h${number % 100}`,
      time: startMs + 2 * number,
      user: `u${number % 10_000}`,
      code: number % ruleCount,
    })
  const bodies = Array.from({ length: eventCount / perRequest }, (_, request) =>
    Array.from(
      { length: perRequest },
      (__, line) => `\n${lineOf(request * perRequest + line)}`,
    ).join(''),
  )
  const before = process.cpuUsage()
  for (const [position, body] of bodies.entries()) {
    partition.apply({ kind: 'events', leaderMs: startMs + 2 * eventCount, body }, position + 3)
  }
  const { user, system } = process.cpuUsage(before)
  return (user + system) / eventCount
}

function bundleOf(ruleCount: number): string {
  const each = (item: (number: number) => string): string =>
    Array.from({ length: ruleCount }, (_, number) => item(number)).join()
  const samples = each((n) => `s${n}: payload.code == ${n}`)
  const queries = each((n) => `q${n}: {expression: 'sum by (user) (count_over_time(s${n}[5m]))'}`)
  const rules = each((n) => `{name: r${n}, when: 'w["q${n}"].value >= 500', hold: 5m}`)
  return `
bundle: {name: rules}
workflow:
  phases:
    - {name: in, type: source.events, options: {labels: {user: payload.user}, samples: {${samples}}}}
    - {name: w, type: aggregate.promql, options: {queries: {${queries}}}}
    - {name: rules, type: classify.cel, options: {bindings: {w: phase.w.metrics}, rules: [${rules}]}}
`
}
