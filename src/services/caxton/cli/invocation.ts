import { shellWord } from 'clustor/service'
import type { Command } from 'commander'
import type { InvocationRow } from '../invocations/report.js'
import { ApiClient } from './api-client.js'
import { contentOf } from './message.js'
import { duration, print, printTable } from './output.js'

const idHelp = 'an id from `invocation list`, or NAME/KEY for the current turn of that instance'

export function invocationCommands(program: Command): void {
  const invocation = program
    .command('invocation')
    .alias('invocations')
    .description('inspect, signal and cancel the messages that agents are handling')
  invocation
    .command('list')
    .description('list the invocations that are queued, under way or failed')
    .argument('[agent]', 'NAME or NAME/KEY')
    .option(
      '--status <status>',
      'queued, running, waiting, retrying, paused, suspended, cancelling, failed, completed, cancelled or discarded',
    )
    .option('--after <id>', 'continue a long list after this id')
    .action(list)
  invocation
    .command('show')
    .description('print an invocation as JSON, with its calls and their answers, or its result')
    .argument('<id>', idHelp)
    .action(async (id: string, _flags: unknown, command: Command) => {
      const details = await ApiClient.of(command).get(`/v1/invocations/${encodeURIComponent(id)}`)
      console.log(JSON.stringify(details, null, 2))
    })
  invocation
    .command('signal')
    .description('give an invocation the value that it awaits with ctx.signal')
    .argument('<id>', idHelp)
    .argument('<name>', 'of the signal')
    .argument('[text]', 'text or JSON; - reads standard input')
    .action(signal)
  invocation
    .command('cancel')
    .description('stop what an invocation waits for, so that it can compensate and end')
    .argument('<id>', idHelp)
    .option('--force', 'end it at once, without compensation')
    .action(async (id: string, { force }: { force?: true }, command: Command) => {
      const api = ApiClient.of(command)
      const answer = await api.post<{ id: string }>('/v1/invocations/cancel', { id, force })
      print(command, answer, (done) => console.log(`${shellWord(done.id)} cancelled`))
    })
}

async function list(
  agent: string | undefined,
  flags: { readonly status?: string; readonly after?: string },
  command: Command,
): Promise<void> {
  const given = Object.entries({ agent, status: flags.status, after: flags.after })
  const query = new URLSearchParams(
    given.filter((pair): pair is [string, string] => pair[1] !== undefined),
  )
  const answer = await ApiClient.of(command).get<{
    invocations: InvocationRow[]
    next: string | null
  }>(`/v1/invocations?${query}`)
  print(command, answer, ({ invocations, next }) => {
    printTable(
      ['ID', 'STATUS', 'AGE', 'WAITS-FOR', 'ERROR'],
      invocations.map(({ id, status, since, waits_for: calls, error }) => [
        id,
        status,
        duration(Math.max(0, Date.now() - Date.parse(since))),
        calls.length === 0 ? null : [...new Set(calls)].slice(0, 3).join(', '),
        error?.split('\n')[0],
      ]),
    )
    if (next !== null) console.error(`caxton: there are more; add --after ${shellWord(next)}`)
  })
}

async function signal(
  id: string,
  name: string,
  text: string | undefined,
  _flags: unknown,
  command: Command,
): Promise<void> {
  const content = text === undefined ? null : await contentOf(text, {})
  const api = ApiClient.of(command)
  const answer = await api.post<{ id: string }>('/v1/invocations/signal', { id, name, content })
  print(command, answer, (done) => console.log(`${shellWord(done.id)} signalled`))
}
