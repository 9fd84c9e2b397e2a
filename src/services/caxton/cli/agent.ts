import { outputField, shellWord } from 'clustor/service'
import type { Command } from 'commander'
import { splitAddress } from '../state/address.js'
import { readApp } from './app-files.js'
import type { DeployFlags } from './app-files.js'
import { ApiClient, bodyOf } from './api-client.js'
import { readList, readMemory } from './flags.js'
import { duration, print, printSilent, printTable } from './output.js'
import type { Silent } from './output.js'

interface AgentRow {
  readonly id: string
  readonly name: string
  readonly status: string
  readonly node: string | null
  readonly messages: number
  readonly waiting: number
}

interface KeyRow {
  readonly key: string
  readonly messages: number
  readonly waiting: number
  readonly timers: number
  readonly state_bytes: number
  readonly failures: number
}

export function agentCommands(program: Command): void {
  const agent = program.command('agent').alias('agents').description('deploy and manage agents')
  agent
    .command('deploy')
    .description(
      'deploy a file (JavaScript, TypeScript, WebAssembly), a folder with app.yaml, or the URL of an MCP server or A2A agent',
    )
    .argument('<path>')
    .option('--name <name>', 'default: the name of the file')
    .option('--priority <level>', 'low, normal, high or critical')
    .option(
      '--capabilities <list>',
      'capabilities by which it can be addressed, separated by commas',
      readList,
    )
    .option('--hosts <list>', 'hosts that ctx.fetch may reach, separated by commas', readList)
    .option('--memory <size>', 'memory limit; default: 10MB', readMemory)
    .option('--fast', 'bypass the log: run on every node, with at-most-once delivery and no state')
    .option('--session-keys', 'give each A2A context and MCP session a key of its own')
    .option('--cancel-with-caller', 'cancel a turn when its asker or MCP client stops waiting')
    .option('--take-over', 'replace agents of the same names in other apps, and keep their state')
    .option(
      '--header <text...>',
      'for a URL: sent with each call, such as "authorization: Bearer KEY"',
    )
    .action(async (path: string, flags: DeployFlags & { takeOver?: true }, command: Command) => {
      const agents = await readApp(path, flags)
      const answer = await ApiClient.of(command).post<{
        agents: AgentRow[]
        warnings?: string[]
        unlisted?: { name: string; app: string }[]
      }>('/v1/agents', {
        agents,
        take_over: flags.takeOver,
      })
      print(command, answer, printAgents)
      for (const warning of answer.warnings ?? []) console.error(`caxton: ${outputField(warning)}`)
      for (const { name, app } of answer.unlisted ?? [])
        console.error(
          `caxton: ${name} is no longer listed in the app ${outputField(app)} and is still deployed; remove it with \`caxton agent delete ${name}\``,
        )
    })
  agent
    .command('list')
    .description('list all agents')
    .action(async (_flags: unknown, command: Command) => {
      const answer = await ApiClient.of(command).get<{ agents: AgentRow[] }>('/v1/agents')
      print(command, answer, printAgents)
    })
  keys(agent)
  steering(agent)
}

function keys(agent: Command): void {
  agent
    .command('keys')
    .description('list the keys of an agent that have state, messages or timers')
    .argument('<name>')
    .option('--prefix <text>', 'only keys that begin with this text')
    .option('--after <key>', 'continue a long list after this key')
    .action(
      async (
        name: string,
        { prefix = '', after = '' }: { prefix?: string; after?: string },
        command: Command,
      ) => {
        const answer = await ApiClient.of(command).get<{ keys: KeyRow[]; next: string | null }>(
          `/v1/agents/${encodeURIComponent(name)}/keys?${new URLSearchParams({ prefix, after })}`,
        )
        print(command, answer, ({ keys: rows, next }) => {
          printTable(
            ['KEY', 'MESSAGES', 'WAITING', 'TIMERS', 'STATE-BYTES', 'FAILURES'],
            rows.map((row) => [
              row.key,
              row.messages,
              row.waiting,
              row.timers,
              row.state_bytes,
              row.failures,
            ]),
          )
          if (next !== null) console.error(`caxton: there are more; add --after ${shellWord(next)}`)
        })
      },
    )
  agent
    .command('show')
    .description('print an agent as JSON; for NAME/KEY, the state, mailbox and timers of that key')
    .argument('<name>')
    .action(async (name: string, _flags: unknown, command: Command) => {
      console.log(JSON.stringify(await ApiClient.of(command).get(pathOf(name)), null, 2))
    })
}

function pathOf(address: string): string {
  const { name, key } = splitAddress(address)
  const agent = `/v1/agents/${encodeURIComponent(name)}`
  return key === undefined ? agent : `${agent}/keys/${encodeURIComponent(key)}`
}

function steering(agent: Command): void {
  agent
    .command('suspend')
    .description(
      'pause an agent: its turns make no new calls, and its messages stay in its mailbox',
    )
    .argument('[name]')
    .option('--priority <level>', 'all agents of this priority and below')
    .action(async (name: string | undefined, flags: { priority?: string }, command: Command) => {
      const api = ApiClient.of(command)
      if (name !== undefined) {
        const answer = await api.post<AgentRow>(`/v1/agents/${encodeURIComponent(name)}/suspend`)
        print(command, answer, ({ name: found, status }) => console.log(`${found} ${status}`))
        return
      }
      if (flags.priority === undefined) command.error('error: specify an agent or --priority')
      const answer = await api.post<{ suspended: string[] }>('/v1/agents-suspend', bodyOf(flags))
      print(command, answer, ({ suspended }) => {
        console.log([`${suspended.length} agents suspended`, ...suspended].join('\n  '))
      })
    })
  agent
    .command('resume')
    .description('let a suspended or failed agent run again')
    .argument('[name]')
    .option('--priority <level>', 'all suspended agents of this priority and below')
    .action(async (name: string | undefined, flags: { priority?: string }, command: Command) => {
      if (name === undefined) {
        if (flags.priority === undefined) command.error('error: specify an agent or --priority')
        const all = await ApiClient.of(command).post<{ resumed: string[] }>(
          '/v1/agents-resume',
          bodyOf(flags),
        )
        print(command, all, ({ resumed }) => {
          console.log([`${resumed.length} agents resumed`, ...resumed].join('\n  '))
        })
        return
      }
      const path = `/v1/agents/${encodeURIComponent(name)}/resume`
      const answer = await ApiClient.of(command).post<AgentRow>(path)
      print(command, answer, ({ name: found, status }) => console.log(`${found} ${status}`))
    })
  agent
    .command('delete')
    .description(
      'delete an agent, or one NAME/KEY, and its state; its pending messages become dead letters',
    )
    .argument('<name>')
    .action(async (name: string, _flags: unknown, command: Command) => {
      const answer = await ApiClient.of(command).delete<AgentRow>(pathOf(name))
      print(command, answer, ({ name: found, status }) => console.log(`${found} ${status}`))
    })
  watching(agent)
}

function watching(agent: Command): void {
  agent
    .command('logs')
    .description('show the latest lines that an agent wrote with ctx.log')
    .argument('<name>')
    .action(async (name: string, _flags: unknown, command: Command) => {
      const path = `/v1/agents/${encodeURIComponent(name)}/logs`
      const answer = await ApiClient.of(command).get<{
        rows: { at: number; node: string; text: string }[]
        silent: Silent[]
      }>(path)
      print(command, answer, ({ rows, silent }) => {
        for (const { at, node, text } of rows.sort((left, right) => left.at - right.at)) {
          console.log(`${new Date(at).toISOString().slice(11, 23)}  ${node}  ${outputField(text)}`)
        }
        printSilent(silent)
      })
    })
  agent
    .command('slow')
    .description('list agents that are slow to handle messages')
    .option('--threshold <duration>', 'the p99 latency above which an agent is listed', '100ms')
    .action(async ({ threshold }: { threshold: string }, command: Command) => {
      const query = new URLSearchParams({ threshold })
      const answer = await ApiClient.of(command).get<{
        rows: { agent: string; averageMs: number; p99Ms: number }[]
        silent: Silent[]
      }>(`/v1/slow?${query}`)
      print(command, answer, ({ rows, silent }) => {
        const cells = rows.map(({ agent: id, averageMs, p99Ms }) => [
          id,
          duration(averageMs),
          duration(p99Ms),
        ])
        printTable(['AGENT-ID', 'AVG-LATENCY', 'P99-LATENCY'], cells)
        printSilent(silent)
      })
    })
}

function printAgents({ agents }: { readonly agents: readonly AgentRow[] }): void {
  printTable(
    ['AGENT-ID', 'NAME', 'STATUS', 'NODE', 'MESSAGES', 'WAITING'],
    agents.map(({ id, name, status, node, messages, waiting }) => [
      id.slice(0, 8),
      name,
      status,
      node,
      messages,
      waiting,
    ]),
  )
}
