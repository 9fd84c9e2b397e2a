import type { Command } from 'commander'
import { jsonLine } from 'clustor/service'
import type { ReadOptions } from '../../client/client.js'
import { parseJson } from '../../core/json.js'
import { common, connect, patient, print, table } from '../run.js'
import { addEraseCommand } from './erase.js'
import { addLoadCommand } from './load.js'

/** Commands that write and read events. */
export function addDataCommands(program: Command): void {
  addLoadCommand(program)
  program
    .command('append')
    .description('append one event')
    .argument('<STREAM>')
    .argument('<TYPE>')
    .argument('[JSON]', 'the event data')
    .option('--expect <VERSION>', 'version that the stream must have; 0: it must not exist')
    .action(append)
  program
    .command('read')
    .description('print events as JSON lines')
    .argument('[STREAM]', 'default: all streams')
    .option('--after <POSITION>', 'only events after this position', '-1')
    .option('--before <POSITION>', 'only events before this position')
    .option('--type <TYPE>', 'only events of this type')
    .option('--stream-prefix <PREFIX>', 'only streams whose name begins with this')
    .option('--backward', 'newest event first')
    .option('--limit <COUNT>', 'maximum number of events', '100')
    .option('--follow', 'keep printing new events')
    .action(read)
  addEraseCommand(program)
  program
    .command('sql')
    .alias('query')
    .description('run a SELECT')
    .argument('<SQL>', 'may end in AS OF POSITION n')
    .argument('[PARAMETERS...]', 'values of $1, $2, …')
    .action(sql)
}

async function append(
  subject: string,
  type: string,
  data: string | undefined,
  { expect }: { readonly expect?: string },
  command: Command,
): Promise<void> {
  const options = common(command)
  const answer = await connect(options, patient).append({
    events: [{ subject, type, ...(data === undefined ? {} : { data: parseJson(data) }) }],
    ...(expect === undefined ? {} : { expect: { [subject]: Number(expect) } }),
  })
  print(options, answer, () => {
    return `position ${answer.position}, version ${answer.versions[subject] ?? ''} of ${subject}`
  })
}

interface ReadFlags extends Pick<ReadOptions, 'type' | 'streamPrefix'> {
  readonly after: string
  readonly before?: string
  readonly limit: string
  readonly backward?: true
  readonly follow?: true
}

async function read(
  stream: string | undefined,
  options: ReadFlags,
  command: Command,
): Promise<void> {
  const client = connect(common(command), options.follow && patient)
  const wanted: ReadOptions = {
    ...(stream === undefined ? {} : { stream }),
    ...(options.type === undefined ? {} : { type: options.type }),
    ...(options.streamPrefix === undefined ? {} : { streamPrefix: options.streamPrefix }),
    ...(options.before === undefined ? {} : { before: Number(options.before) }),
    ...(options.backward === true ? { direction: 'backward' } : {}),
    after: Number(options.after),
    limit: Number(options.limit),
  }
  const events = options.follow === true ? client.follow(wanted) : await client.read(wanted)
  for await (const event of events) console.log(jsonLine(event))
}

async function sql(
  text: string,
  params: string[],
  _options: unknown,
  command: Command,
): Promise<void> {
  const options = common(command)
  const answer = await connect(options).sql(text, params)
  for (const warning of answer.warnings ?? []) console.error(`warning: ${warning}`)
  const cell = (value: unknown): string =>
    value === null ? '' : typeof value === 'string' ? value : JSON.stringify(value)
  print(options, answer, () => table([answer.names, ...answer.rows.map((row) => row.map(cell))]))
}
