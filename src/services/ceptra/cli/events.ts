import { Command } from 'commander'
import { jsonLine } from 'clustor/service'
import type { Queries } from '../partition/queries.js'
import { countUpTo } from './arguments.js'
import { undeliveredCommand } from './deliveries.js'
import { describeEvent, moment, shown } from './describe.js'
import { loadCommand } from './load.js'
import type { ServerOptions } from './server.js'
import { clientOf, withServer } from './server.js'
import { whyCommand } from './why.js'

/** Commands for events that come in, and for those that come out. */
export function eventCommands(): Command[] {
  return [loadCommand(), listCommand(), lateCommand(), undeliveredCommand(), whyCommand()]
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
        console.log(options.json ? jsonLine(derived.event) : describeEvent(derived.event))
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
          ? jsonLine(sample)
          : `${moment(time)}  ${shown(id)}  ${bundle}/${query}  ${watermark - time} ms behind the watermark`,
      )
    }
    if (samples.length === 0 && !options.json) console.log('no event came too late')
  })
}
