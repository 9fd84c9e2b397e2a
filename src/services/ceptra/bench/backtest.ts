import { readFileSync } from 'node:fs'
import { Backtest } from '../explain/backtest.js'
import { compileBundle } from '../language/bundle.js'
import type { Prometheus } from './prometheus.js'
import { startPrometheus } from './prometheus.js'
import { bundle } from './workload.js'

const events = 200_000
const users = 100
const startMs = Date.UTC(2024, 0, 1)
const dayMs = 86_400_000
/** How often Prometheus judges its rules here; ceptra does at every event. */
const stepSeconds = 15

/** A day of payments. */
const makePayments = () =>
  Array.from({ length: events }, (_, number) => ({
    id: `e${number}`,
    source: 'web',
    time: startMs + Math.floor((number * dayMs) / events),
    type: 'pay',
    user: `u${(number * 7919) % users}`,
    ok: (number * 31) % 10 !== 0,
    amount: ((number * 104_729) % 10_000) / 100 + 1,
    country: 'DE',
  }))

/** What ten rules over a day of events cost, by `backtest` and by Prometheus' `query_range` with their queries.
 *  @returns processor seconds. */
export async function compareBacktest(): Promise<{ ceptra: number; prometheus: number }> {
  const file = makePayments()
    .map((payment) => JSON.stringify(payment))
    .join('\n')
  const lines = file.split('\n')
  const compiled = compileBundle(bundle)
  const before = process.cpuUsage()
  const backtest = new Backtest(compiled)
  for (const line of lines) backtest.take(line)
  const { user, system } = process.cpuUsage(before)
  const prometheus = await startPrometheus(openMetrics())
  try {
    const startedAt = cpuSecondsOf(prometheus)
    const texts = [...bundle.matchAll(/expression: '([^']+)'/g)].map(([, text = '']) => text)
    for (const text of texts) await queryRange(prometheus, text)
    return {
      ceptra: (user + system) / 1e6,
      prometheus: cpuSecondsOf(prometheus) - startedAt,
    }
  } finally {
    await prometheus.close()
  }
}

async function queryRange({ server }: Prometheus, query: string): Promise<void> {
  const range = { start: startMs / 1000, end: (startMs + dayMs) / 1000, step: stepSeconds }
  const parameters = new URLSearchParams({
    query,
    ...Object.fromEntries(Object.entries(range).map(([name, value]) => [name, String(value)])),
  })
  const response = await fetch(`http://${server}/api/v1/query_range?${parameters.toString()}`)
  const { data } = (await response.json()) as { data?: { result: readonly unknown[] } }
  if ((data?.result.length ?? 0) === 0) throw new Error(`${query} has no values in Prometheus`)
}

/** Samples of one series stand together, in the order of their times. */
function openMetrics(): string {
  const series = new Map<string, string[]>()
  for (const { user, ok, amount, time } of makePayments()) {
    const name = `amount{user="${user}",ok="${ok}"}`
    const lines = series.get(name) ?? []
    lines.push(`${name} ${amount} ${(time / 1000).toFixed(3)}`)
    series.set(name, lines)
  }
  return `# TYPE amount gauge\n${[...series.values()].flat().join('\n')}\n# EOF\n`
}

/** utime and stime, in hundredths of a second. */
function cpuSecondsOf({ pid }: Prometheus): number {
  const [, fields = ''] = /\) (.*)$/s.exec(readFileSync(`/proc/${pid}/stat`, 'utf8')) ?? []
  const [user = 0, system = 0] = fields.split(' ').slice(11, 13).map(Number)
  return (user + system) / 100
}
