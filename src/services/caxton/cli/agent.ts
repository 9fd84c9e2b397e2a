import { outputField } from 'clustor/service'
import type { Command } from 'commander'
import { readApp } from './app-files.js'
import type { DeployFlags } from './app-files.js'
import { ApiClient } from './api-client.js'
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
    .option(
      '--header <text...>',
      'for a URL: sent with each call, such as "authorization: Bearer KEY"',
    )
    .action(async (path: string, flags: DeployFlags, command: Command) => {
      const agents = await readApp(path, flags)
      const answer = await ApiClient.of(command).post<{ agents: AgentRow[] }>('/v1/agents', {
        agents,
      })
      print(command, answer, printAgents)
    })
  agent
    .command('list')
    .description('list all agents')
    .action(async (_flags: unknown, command: Command) => {
      const answer = await ApiClient.of(command).get<{ agents: AgentRow[] }>('/v1/agents')
      print(command, answer, printAgents)
    })
  steering(agent)
}

function steering(agent: Command): void {
  agent
    .command('suspend')
    .description('pause an agent; its messages stay in its mailbox')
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
      const answer = await api.post<{ suspended: string[] }>('/v1/agents-suspend', flags)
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
          flags,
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
    .description('delete an agent and its state; its pending messages become dead letters')
    .argument('<name>')
    .action(async (name: string, _flags: unknown, command: Command) => {
      const path = `/v1/agents/${encodeURIComponent(name)}`
      const answer = await ApiClient.of(command).delete<AgentRow>(path)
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
