import { writeFile } from 'node:fs/promises'
import type { Command } from 'commander'
import type { DrainReport } from '../control/drain-queues.js'
import type { QueueRow } from '../control/queues.js'
import type { Resources } from '../observe/resources.js'
import { ApiClient, ApiError, bodyOf } from './api-client.js'
import { stopAll } from './cluster-change.js'
import { percent } from './cluster.js'
import { duration, print, printSilent, printTable, size } from './output.js'
import type { Silent } from './output.js'

interface Gathered<Row> {
  readonly rows: readonly (Row & { readonly node: string })[]
  readonly silent: readonly Silent[]
}

/** Queues, resources, memory, breakers, emergencies. */
export function operateCommands(program: Command): void {
  queueCommands(program)
  resourceCommands(program)
  breakerCommands(program)
  emergencyCommands(program)
}

function queueCommands(program: Command): void {
  const queue = program.command('queue').description('inspect and manage pending messages')
  queue
    .command('stats')
    .description('show the depth and age of each queue')
    .action(async (_flags: unknown, command: Command) => {
      const answer = await ApiClient.of(command).get<Gathered<QueueRow>>('/v1/queues')
      print(command, answer, ({ rows, silent }) => {
        printTable(
          ['QUEUE', 'NODE', 'DEPTH', 'OLDEST', 'IN/s', 'OUT/s', 'STATUS'],
          rows.map((row) => [
            row.queue,
            row.node,
            row.depth,
            row.oldest_ms === null ? null : duration(row.oldest_ms),
            row.in_per_second,
            row.out_per_second,
            row.status,
          ]),
        )
        printSilent(silent)
      })
    })
  queue
    .command('drain')
    .description('reject new messages until all pending ones are handled')
    .option('--timeout <duration>', 'how long to wait', '60s')
    .action(async ({ timeout }: { timeout: string }, command: Command) => {
      const answer = await ApiClient.of(command).post<
        Omit<DrainReport, 'skipped'> & Partial<DrainReport>
      >('/v1/queues/drain', { timeout })
      print(command, answer, ({ done, left, skipped = [] }) => {
        console.log(`done: ${done}, left: ${left}`)
        for (const { agent, messages, reason } of skipped)
          console.log(`skipped: ${messages} of ${agent} (${reason})`)
      })
      if (answer.left > 0) process.exitCode = 1
    })
  deadLetterCommands(queue)
}

function deadLetterCommands(queue: Command): void {
  queue
    .command('discard')
    .description('give up dead letters, so that they can no longer be replayed')
    .option('--app <name>', 'those of this app')
    .option('--id <id>', 'that of this invocation')
    .option('--conversation <id>', 'those of this conversation')
    .action(async ({ conversation, ...rest }: { conversation?: string }, command: Command) => {
      const body = { ...bodyOf(rest), conversation_id: conversation }
      const answer = await ApiClient.of(command).post<{ discarded: number }>(
        '/v1/queues/discard',
        body,
      )
      print(command, answer, ({ discarded }) => console.log(`discarded: ${discarded}`))
    })
  queue
    .command('replay')
    .description('redeliver dead letters, or messages queued during a network partition')
    .option('--app <name>', 'only dead letters of this app')
    .option('--id <id>', 'only the dead letter of this invocation')
    .option('--conversation <id>', 'only dead letters of this conversation')
    .option('--since <duration>', 'only dead letters newer than this, such as 2h')
    .option('--outbox', 'replay the messages that nodes queued without a majority')
    .action(
      async (
        flags: {
          app?: string
          id?: string
          conversation?: string
          since?: string
          outbox?: boolean
        },
        command: Command,
      ) => {
        const { conversation: conversation_id, ...rest } = flags
        const api = ApiClient.of(command)
        if ((flags.app ?? flags.id) !== undefined) await assertKnowsRecords(api)
        const answer = await api.post<
          { replayed: number; skipped?: number } | Gathered<{ replayed: number }>
        >('/v1/queues/replay', {
          ...bodyOf(rest),
          conversation_id,
        })
        print(command, answer, () => {
          const { rows, silent } = 'rows' in answer ? answer : { rows: [answer], silent: [] }
          console.log(`replayed: ${rows.reduce((sum, { replayed }) => sum + replayed, 0)}`)
          if ('skipped' in answer)
            console.log(
              `skipped: ${answer.skipped} that were cancelled or whose asker has gone on; replay one with --id`,
            )
          printSilent(silent)
        })
      },
    )
}

/** A node of an earlier release would ignore `app` and `id`, and replay everything. It does not know the status `paused` either. */
async function assertKnowsRecords(api: ApiClient): Promise<void> {
  await api.get('/v1/invocations?status=paused').catch((error: unknown) => {
    if (!(error instanceof ApiError) || ![400, 404].includes(error.status)) throw error
    throw new ApiError(
      'ERR_GATE_CLOSED',
      409,
      'this node does not know --app and --id',
      'upgrade the cluster, or use --conversation',
    )
  })
  api.keepToLastServer()
}

function resourceCommands(program: Command): void {
  program
    .command('resources')
    .description('show the CPU and memory use of each node')
    .action(async (_flags: unknown, command: Command) => {
      const answer =
        await ApiClient.of(command).get<Gathered<Resources & { agents: number }>>('/v1/resources')
      print(command, answer, ({ rows, silent }) => {
        const cells = rows.map(({ node, cpuPercent, memoryBytes, agents }) => [
          node,
          percent(cpuPercent),
          size(memoryBytes),
          agents,
        ])
        printTable(['NODE', 'CPU', 'MEMORY', 'AGENTS'], cells)
        for (const { node, cpuPercent } of rows) {
          if (cpuPercent > 80) console.log(`WARNING: ${node} has less than 20% headroom`)
        }
        printSilent(silent)
      })
    })
  const memory = program.command('memory').description('inspect and free memory')
  memory
    .command('stats')
    .description('show the memory use and limit of each node')
    .action(async (_flags: unknown, command: Command) => {
      const answer =
        await ApiClient.of(command).get<Gathered<Resources & { agents: number }>>('/v1/resources')
      print(command, answer, ({ rows, silent }) => {
        const cells = rows.map(({ node, memoryBytes, memoryLimitBytes, agents }) => [
          node,
          size(memoryBytes),
          size(memoryLimitBytes),
          agents,
        ])
        printTable(['NODE', 'USED', 'LIMIT', 'AGENTS'], cells)
        printSilent(silent)
      })
    })
  memory
    .command('gc')
    .description('collect garbage')
    .option('--aggressive', 'also restart all sandboxes; agents keep their state')
    .action(async (flags: { aggressive?: boolean }, command: Command) => {
      const answer = await ApiClient.of(command).post<
        Gathered<{ before: number; after: number; freed: number }>
      >('/v1/memory/gc', bodyOf(flags))
      print(command, answer, ({ rows, silent }) => {
        const cells = rows.map(({ node, before, after, freed }) => [
          node,
          size(before),
          size(after),
          size(freed),
        ])
        printTable(['NODE', 'BEFORE', 'AFTER', 'FREED'], cells)
        printSilent(silent)
      })
    })
}

interface BreakerAnswer {
  readonly rows: readonly { scope: string; state: string; admitted_percent: number }[]
}

function breakerCommands(program: Command): void {
  const breaker = program.command('circuit-breaker').description('stop a cascade of failures')
  const show = ({ rows }: BreakerAnswer): void => {
    printTable(
      ['SCOPE', 'STATE', 'ADMITTED'],
      rows.map(({ scope, state, admitted_percent }) => [scope, state, `${admitted_percent}%`]),
    )
  }
  breaker
    .command('status')
    .description('show which breakers are open')
    .action(async (_flags: unknown, command: Command) => {
      print(command, await ApiClient.of(command).get<BreakerAnswer>('/v1/breakers'), show)
    })
  breaker
    .command('activate')
    .description('pause all agents and reject new messages')
    .option('--all', 'apply to all agents (the only supported scope)')
    .action(async (_flags: unknown, command: Command) => {
      print(command, await ApiClient.of(command).post<BreakerAnswer>('/v1/breakers/activate'), show)
    })
  breaker
    .command('reset')
    .description('close the breakers, at once or gradually')
    .option('--gradual', 'let a growing share of the conversations through')
    .option('--duration <duration>', 'time until all conversations are admitted', '10m')
    .action(async (flags: { gradual?: boolean; duration: string }, command: Command) => {
      const answer = await ApiClient.of(command).post<BreakerAnswer>(
        '/v1/breakers/reset',
        bodyOf(flags),
      )
      print(command, answer, show)
    })
}

function emergencyCommands(program: Command): void {
  const emergency = program
    .command('emergency')
    .description('stop and resume agents in an emergency')
  emergency
    .command('stop')
    .description('stop all agents, or the whole cluster; needs no majority')
    .option('--all-agents', 'stop the agents and keep the nodes running')
    .option('--cluster', 'also put the nodes on standby')
    .option('--preserve-state', 'write a backup first')
    .option('--dump-to <folder>', 'directory for that backup')
    .action(emergencyStop)
  emergency
    .command('resume')
    .description('let agents run again')
    .action(async (_flags: unknown, command: Command) => {
      const answer =
        await ApiClient.of(command).post<Gathered<{ agents: number }>>('/v1/emergency/resume')
      print(command, answer, ({ rows, silent }) => {
        printTable(
          ['NODE', 'AGENTS'],
          rows.map(({ node, agents }) => [node, agents]),
        )
        printSilent(silent)
      })
    })
}

interface StopFlags {
  readonly allAgents?: boolean
  readonly cluster?: boolean
  readonly preserveState?: boolean
  readonly dumpTo?: string
}

async function emergencyStop(flags: StopFlags, command: Command): Promise<void> {
  const api = ApiClient.of(command)
  const { allAgents, cluster, preserveState, dumpTo } = flags
  if (allAgents !== true && cluster !== true && preserveState !== true) {
    command.error('error: specify --all-agents, --cluster, or --preserve-state --dump-to FOLDER')
  }
  // Agents first: a backup of agents at rest is one moment, and nothing goes on meanwhile.
  const answer = await api.post<Gathered<{ stopped: number }>>('/v1/emergency/stop')
  print(command, answer, ({ rows, silent }) => {
    printTable(
      ['NODE', 'STOPPED'],
      rows.map(({ node, stopped }) => [node, `${stopped} agents`]),
    )
    printSilent(silent)
  })
  if (preserveState === true) {
    const destination = dumpTo ?? '.'
    const { id } = await api.post<{ id: string }>('/v1/backups', { destination })
    console.log(`state: ${id} in ${destination}`)
  }
  if (cluster === true) await stopAll(command)
}

export async function writeReport(file: string, bytes: Uint8Array | string): Promise<void> {
  await writeFile(file, bytes)
  console.error(`written: ${file}`)
}
