import { createReadStream } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout } from 'node:timers/promises'
import type { Command } from 'commander'
import type { NewEvent } from '../../client/client.js'
import { CratonError } from '../../core/errors.js'
import { parseJson } from '../../core/event.js'
import { common, connect, print, table } from '../run.js'

const batchEvents = 250
const pollMs = 500

interface LoadOptions {
  readonly type: string
  readonly stream: string
}

/** Commands that write and read events. */
export function addDataCommands(program: Command): void {
  program
    .command('load')
    .description('append an NDJSON file as events; lines with an id are deduplicated')
    .argument('<FILE>', 'NDJSON, or - for standard input')
    .requiredOption('--type <TYPE>', 'type of the events')
    .requiredOption(
      '--stream <FIELD>',
      'the field that holds the stream name, or a fixed stream name',
    )
    .action(load)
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
    .option('--limit <COUNT>', 'maximum number of events', '100')
    .option('--follow', 'keep printing new events')
    .action(read)
  program
    .command('erase')
    .description(
      'make a stream permanently unreadable in the log, tables and backups; proofs stay valid',
    )
    .argument('<STREAM>')
    .requiredOption('--yes', 'confirm; erasing cannot be undone')
    .action(erase)
  program
    .command('sql')
    .alias('query')
    .description('run a SELECT')
    .argument('<SQL>', 'may end in AS OF POSITION n')
    .argument('[PARAMETERS...]', 'values of $1, $2, …')
    .action(sql)
}

async function load(file: string, given: LoadOptions, command: Command): Promise<void> {
  const client = connect(common(command))
  let events = 0
  let repeated = 0
  const write = async (batch: readonly NewEvent[]): Promise<void> => {
    try {
      const { duplicate } = await client.append({ events: batch })
      if (duplicate === true) repeated += batch.length
      else events += batch.length
    } catch (error) {
      if (batch.length === 1 || !isForWholeBatch(error)) throw error
      await write(batch.slice(0, batch.length >> 1))
      await write(batch.slice(batch.length >> 1))
    }
  }
  let batch: NewEvent[] = []
  let lineNumber = 0
  const input = file === '-' ? process.stdin : createReadStream(file)
  for await (const line of createInterface({ input, crlfDelay: Infinity })) {
    lineNumber += 1
    if (line.trim() === '') continue
    try {
      // Trimming drops a byte order mark, too.
      batch.push(toEvent(line.trim(), given))
    } catch (error) {
      const message = `line ${lineNumber} of ${file}: ${(error as Error).message}; ${events} events were written before`
      throw new CratonError('invalid_request', message)
    }
    if (batch.length < batchEvents) continue
    await write(batch)
    batch = []
  }
  if (batch.length > 0) await write(batch)
  const known = repeated > 0 ? `, ${repeated} were there already` : ''
  print(common(command), { events, repeated }, () => `${events} events${known}`)
}

/** Smaller batches get through: of a file that has grown since it was loaded, or that has long lines. */
const isForWholeBatch = (error: unknown): boolean =>
  error instanceof CratonError &&
  (error.code === 'id_conflict' || error.fields['limit'] === 'max_batch_size')

function toEvent(line: string, { type, stream }: LoadOptions): NewEvent {
  if (!line.startsWith('{'))
    throw new CratonError('invalid_request', 'each line must be a JSON object')
  const data = parseJson(line) as Record<string, unknown>
  const { id, time } = data
  const subject = data[stream] ?? stream
  if (typeof subject !== 'string' && typeof subject !== 'number') {
    throw new CratonError('invalid_request', `the field ${stream} is no name: ${line.slice(0, 80)}`)
  }
  const isTime = typeof time === 'number' || (typeof time === 'string' && !isNaN(Date.parse(time)))
  return {
    type,
    subject: String(subject),
    data,
    ...(typeof id === 'string' || typeof id === 'number' ? { id: String(id) } : {}),
    ...(isTime ? { time: new Date(time).toISOString() } : {}),
  }
}

async function append(
  subject: string,
  type: string,
  data: string | undefined,
  { expect }: { readonly expect?: string },
  command: Command,
): Promise<void> {
  const options = common(command)
  const answer = await connect(options).append({
    events: [{ subject, type, ...(data === undefined ? {} : { data: parseJson(data) }) }],
    ...(expect === undefined ? {} : { expect: { [subject]: Number(expect) } }),
  })
  print(options, answer, () => {
    return `position ${answer.position}, version ${answer.versions[subject] ?? ''} of ${subject}`
  })
}

async function read(
  stream: string | undefined,
  options: { readonly after: string; readonly limit: string; readonly follow?: true },
  command: Command,
): Promise<void> {
  const client = connect(common(command))
  const wanted = {
    ...(stream === undefined ? {} : { stream }),
    after: Number(options.after),
    limit: Number(options.limit),
  }
  const events = options.follow === true ? client.follow(wanted) : await client.read(wanted)
  for await (const event of events) console.log(JSON.stringify(event))
}

async function sql(
  text: string,
  params: string[],
  _options: unknown,
  command: Command,
): Promise<void> {
  const options = common(command)
  const answer = await connect(options).sql(text, params)
  const cell = (value: unknown): string =>
    value === null ? '' : typeof value === 'string' ? value : JSON.stringify(value)
  print(options, answer, () => table([answer.names, ...answer.rows.map((row) => row.map(cell))]))
}

async function erase(stream: string, _options: unknown, command: Command): Promise<void> {
  const options = common(command)
  const client = connect(options)
  const { job } = await client.erase(stream)
  for (let told = ''; ;) {
    await setTimeout(pollMs)
    const answer = await client.call<{ state: string; waits_for: string[] }>(
      'GET',
      `/v1/jobs/${job}`,
    )
    if (answer.state === 'done') {
      print(
        options,
        { job, ...answer },
        () =>
          `${stream} is erased on every node\nIf there are snapshots: craton-backup forget --data-dir PATH /backups/*.keys`,
      )
      return
    }
    const reasons = answer.waits_for.join('; ')
    if (reasons !== told) console.error(`waiting: ${reasons}`)
    told = reasons
  }
}
