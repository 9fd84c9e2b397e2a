import { Command } from 'commander'
import type { Queries } from '../partition/queries.js'
import { countUpTo } from './arguments.js'
import { undeliveredCommand } from './deliveries.js'
import { counted, describeEvent, moment, note, shown } from './describe.js'
import { linesOf } from './files.js'
import type { ServerOptions } from './server.js'
import { clientOf, withServer } from './server.js'
import { UncountedTally } from './uncounted.js'
import { whyCommand } from './why.js'

/** Commands for events that come in, and for those that come out. */
export function eventCommands(): Command[] {
  return [loadCommand(), listCommand(), lateCommand(), undeliveredCommand(), whyCommand()]
}

/** With the other lines of its chunk, such a line still fits into a request. */
const lineBytesMax = 768 * 1024
const refusalsShownMax = 10

function loadCommand(): Command {
  const command = new Command('load')
    .description('send the events of a file, and show the alerts that they trigger')
    .argument(
      '<file>',
      'NDJSON: CloudEvents, or any objects with id and time; - for standard input',
    )
  return withServer(command).action(load)
}

async function load(file: string, options: ServerOptions): Promise<void> {
  const client = clientOf(options)
  const totals = { lines: 0, accepted: 0, duplicates: 0, refused: 0, late: 0, alerts: 0, shown: 0 }
  const uncounted = new UncountedTally()
  const refuse = (number: number, message: string): void => {
    if (++totals.refused <= refusalsShownMax) note(`line ${number} is refused: ${message}`)
  }
  for await (const chunk of linesOf(file)) {
    const lines = chunk.map((text) => ({
      text,
      number: ++totals.lines,
      bytes: Buffer.byteLength(text),
    }))
    for (const { number, bytes } of lines)
      if (bytes > lineBytesMax)
        refuse(number, `it has ${bytes} bytes; write one event on each line`)
    const sent = lines.filter(({ bytes }) => bytes > 0 && bytes <= lineBytesMax)
    if (sent.length === 0) continue
    const answer = await client.append(sent.map(({ text }) => text))
    totals.accepted += answer.accepted
    for (const { offset, index, divergent } of answer.duplicates) {
      if (divergent)
        refuse(sent[offset]?.number ?? 0, `another event had its id, at entry ${index}`)
      else totals.duplicates++
    }
    totals.late += answer.late.length
    for (const item of (answer as Partial<typeof answer>).uncounted ?? [])
      uncounted.add(item, sent[item.offset]?.number ?? 0)
    totals.alerts += answer.fired
    totals.shown += answer.derived.filter(({ status }) => status === 'firing').length
    for (const { offset, message } of answer.refused) refuse(sent[offset]?.number ?? 0, message)
    for (const event of answer.derived) console.log(describeEvent(event))
  }
  const { accepted, duplicates, refused, late, alerts } = totals
  for (const sentence of uncounted.sentences) note(sentence)
  if (late > 0)
    note(
      `${counted(late, 'event')} came when their window was over: is the file in the order of time? \`ceptra late\` lists them`,
    )
  if (totals.shown < alerts)
    note(`${totals.shown} of the alerts are shown; \`ceptra events\` lists the latest`)
  console.log(
    `${accepted} events taken, ${duplicates} known already, ${refused} refused; ${counted(alerts, 'alert')}`,
  )
  if (refused > 0) process.exitCode = 1
}

function listCommand(): Command {
  const command = new Command('events')
    .description('list the latest alerts, the newest last')
    .option('-n, --limit <count>', 'number of alerts', countUpTo(1_000), 20)
    .option('--json', 'print NDJSON')
  return withServer(command).action(
    async (options: ServerOptions & { limit: number; json?: true }) => {
      const events = await clientOf(options).events(options.limit)
      for (const derived of events) {
        console.log(options.json ? JSON.stringify(derived.event) : describeEvent(derived.event))
      }
      if (events.length === 0 && !options.json) console.log('no alerts so far')
    },
  )
}

function lateCommand(): Command {
  const command = new Command('late')
    .description('list the latest events that arrived too late for a query')
    .option('--json', 'print NDJSON')
  return withServer(command).action(async (options: ServerOptions & { json?: true }) => {
    const samples = await clientOf(options).get<ReturnType<Queries['late']>>('/v1/late')
    for (const sample of samples) {
      const { time, id, bundle, query, watermark } = sample
      console.log(
        options.json
          ? JSON.stringify(sample)
          : `${moment(time)}  ${shown(id)}  ${bundle}/${query}  ${watermark - time} ms behind the watermark`,
      )
    }
    if (samples.length === 0 && !options.json) console.log('no event came too late')
  })
}
