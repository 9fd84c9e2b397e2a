import { once } from 'node:events'
import type { InputOptions, TextRecord } from 'clustor/service'
import { Command } from 'commander'
import { jsonLine } from 'clustor/service'
import type { DerivedEvent } from '../engine/outbox.js'
import type { ComparisonResult } from '../explain/comparison.js'
import type { MappingOptions } from '../ingest/mapping.js'
import { counted, describeEvent, note } from './describe.js'
import { addEventFileFlags, EventFile } from './event-file.js'
import { findEvents, readText } from './files.js'
import { describeHealth } from './health.js'
import type { ServerOptions } from './server.js'
import { clientOf, withServer } from './server.js'
import { TimeSorter } from './time-sorter.js'

interface BacktestOptions extends ServerOptions, InputOptions, MappingOptions {
  readonly events?: string
  readonly json?: true
  readonly sort: boolean
}

/** `backtest BUNDLE`: over the log of the cluster, beside the version in force; with `--events` over a file, without a cluster. */
export function backtestCommand(): Command {
  const command = new Command('backtest')
    .description('run a bundle against past events, from the cluster or from a file')
    .argument('<bundle>', 'a YAML file')
    .option(
      '--events <file>',
      'read events from this NDJSON, JSON or CSV file; - for standard input',
    )
    .option('--no-sort', 'evaluate the events as they are read, as `load` does')
    .option('--json', 'print derived events as NDJSON')
  addEventFileFlags(command)
  return withServer(command).action(async (file: string, options: BacktestOptions) => {
    const text = await readText(file)
    if (options.events === undefined) await compare(text, options)
    else await runFile(text, findEvents(options.events), options)
  })
}

async function compare(text: string, options: BacktestOptions): Promise<void> {
  const result = await clientOf(options).post<ComparisonResult>('/v1/backtest', text)
  const groups = { old: result.onlyOld, new: result.onlyNew, both: result.both }
  for (const [group, events] of Object.entries(groups)) {
    for (const event of events) {
      console.log(
        options.json
          ? jsonLine({ ...event, backtest: group })
          : `${group.padEnd(4)}  ${describeEvent(event)}`,
      )
    }
  }
  const { events, onlyOld, onlyNew, both } = result
  const summary = `${events} events: ${both.length} alerts stay, ${onlyOld.length} go, ${onlyNew.length} come`
  if (result.isCut)
    note(
      'the backtest ended early, for there are too many alerts to list; does a rule lack `hold`?',
    )
  if (options.json) note(summary)
  else console.log(summary)
}

async function runFile(text: string, file: string, options: BacktestOptions): Promise<void> {
  const { json } = options
  const { compileBundle } = await import('../language/bundle.js')
  const { Backtest } = await import('../explain/backtest.js')
  const { warningsOf } = await import('../engine/budget.js')
  const { isPlainRule } = await import('../language/rules.js')
  const bundle = compileBundle(text)
  for (const warning of warningsOf(bundle)) note(warning)
  // A file has no latency to save, so its alerts wait for the watermark and equal those of the sorted file.
  const backtest = new Backtest({ ...bundle, time: { ...bundle.time, wait: true } })
  // As in the engine's thread: an expression without a value may throw, and needs no stack.
  Error.stackTraceLimit = 0
  let alerts = 0
  const print = async (derived: readonly DerivedEvent[]): Promise<void> => {
    alerts += derived.filter(({ status }) => status === 'firing').length
    const shown = derived.map((event) => `${json ? jsonLine(event) : describeEvent(event)}\n`)
    if (!process.stdout.write(shown.join(''))) await once(process.stdout, 'drain')
  }
  const events = await EventFile.open(file, options, {
    bundles: [bundle],
    withoutTime: 'the newest time so far (or 1970) is used',
    needsTime: bundle.queries.length > 0 || !bundle.rules.every(isPlainRule),
  })
  const { input } = events
  let taken = 0
  try {
    for await (const lines of options.sort ? sortedLines(events) : events.lines()) {
      const derived: DerivedEvent[] = []
      try {
        for (const line of lines) {
          for (const event of backtest.take(line.text, line.lineNumber)) derived.push(event)
          if (backtest.refusal === null) taken++
          else input.skip(line, backtest.refusal)
        }
      } finally {
        await print(derived)
      }
    }
  } finally {
    input.summarize()
  }
  await print(backtest.finish())
  const { duplicates, uncounted, health } = backtest
  for (const rule of health) if (rule.failed > 0) note(describeHealth(rule))
  const refused = input.skippedCount
  for (const { reason, count, first } of uncounted) {
    note(
      `${counted(count, 'event')} not counted (${reason.replaceAll('_', ' ')}); the first: ${first}`,
    )
  }
  const summary = `${taken + refused} events, ${duplicates} repeated, ${refused} unreadable; ${counted(alerts, 'alert')}`
  if (json) note(summary)
  else console.log(summary)
  if (refused > 0) process.exitCode = 1
}

const linesPerBatch = 1_000

/** The events in the order of their times. If the file cannot be read to its end, those before the error come first. */
async function* sortedLines(events: EventFile): AsyncGenerator<TextRecord[]> {
  const sorter = new TimeSorter()
  try {
    for await (const lines of events.lines()) {
      for (const line of lines) {
        const problem = sorter.add(line)
        if (problem !== null) events.input.skip(line, problem)
      }
    }
  } finally {
    const batch: TextRecord[] = []
    for (const line of sorter.sorted())
      if (batch.push(line) === linesPerBatch) yield batch.splice(0)
    yield batch
  }
}
