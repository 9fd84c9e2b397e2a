import path from 'node:path'
import type { Command } from 'commander'
import type { Cascade, PatternRow } from '../observe/analysis.js'
import type { ReplayRow } from '../observe/replay.js'
import type { Step } from '../observe/timeline.js'
import { ApiClient, bodyOf } from './api-client.js'
import { loadCode } from './app-files.js'
import { writeReport } from './operate.js'
import { duration, print, printTable } from './output.js'

export function traceCommands(program: Command): void {
  program
    .command('trace')
    .description('follow a conversation from agent to agent, or failures to their cause')
    .option('--conversation-id <id>', 'the id that `send` or `ask` printed')
    .option('--error-cascade', 'show failures as trees, the root cause first')
    .option('--last <duration>', 'how far back to look', '5m')
    .action(trace)
  program
    .command('replay')
    .description('rerun a conversation without side effects, and compare it with the recording')
    .argument('<conversation>')
    .option('--with <file>', 'replacement code for one agent')
    .option('--agent <name>', 'the agent to replace; default: the name of the file')
    .action(replay)
  program
    .command('analyze')
    .description('search recent messages')
    .command('messages')
    .description('count contents and errors that match a pattern')
    .requiredOption('--pattern <expression>', 'a regular expression, such as "timeout|error"')
    .option('--last <duration>', 'how far back to look', '1h')
    .action(async (flags: { pattern: string; last: string }, command: Command) => {
      const answer = await ApiClient.of(command).post<{ rows: PatternRow[] }>(
        '/v1/messages/analyze',
        bodyOf(flags),
      )
      print(command, answer, ({ rows }) => {
        const cells = rows.map(({ count, agent, reason, sample }) => [count, agent, reason, sample])
        printTable(['COUNT', 'AGENT', 'REASON', 'SAMPLE'], cells)
      })
    })
  program
    .command('profile')
    .description('take a CPU profile of an agent')
    .requiredOption('--agent <name>', 'the agent to sample')
    .option('--duration <duration>', 'how long to sample', '60s')
    .option('--output <file>', 'write a .cpuprofile file for browser developer tools')
    .action(profile)
}

interface TraceFlags {
  readonly conversationId?: string
  readonly errorCascade?: boolean
  readonly last: string
}

async function trace(flags: TraceFlags, command: Command): Promise<void> {
  const api = ApiClient.of(command)
  const { conversationId, errorCascade, last } = flags
  if (errorCascade === true) {
    const query = new URLSearchParams({ last })
    const answer = await api.get<{ cascades: Cascade[] }>(`/v1/traces/cascades?${query}`)
    print(command, answer, ({ cascades }) => {
      if (cascades.length === 0) console.log(`no failures in the last ${last}`)
      for (const cascade of cascades) printCascade(cascade, '')
    })
    return
  }
  if (conversationId === undefined) {
    command.error('error: trace what? --conversation-id ID or --error-cascade')
  }
  const query = new URLSearchParams({ conversation: conversationId })
  const answer = await api.get<{ steps: Step[] }>(`/v1/traces?${query}`)
  print(command, answer, printSteps)
  if (answer.steps.length === 0)
    console.error(
      `no message of ${conversationId} was handled in the last 24 hours; see \`caxton queue stats\` for those that wait`,
    )
}

function printCascade({ step, agent, followed }: Cascade, indent: string): void {
  // The receiver of a keyed agent also names the key that failed.
  const address = step.to.startsWith(`${agent}/`) ? step.to : agent
  console.log(`${indent}${step.time.slice(11, 23)}  ${address}  ${step.outcome}`)
  for (const next of followed) printCascade(next, `${indent}  └ `)
}

function printSteps({ steps }: { readonly steps: readonly Step[] }): void {
  printTable(
    ['TIME', 'FROM', 'TO', 'PERFORMATIVE', 'NODE', 'LATENCY', 'OUTCOME'],
    steps.map(({ time, from, to, performative, node, latency_ms, outcome }) => [
      time.slice(11, 23),
      from,
      to,
      performative,
      node,
      latency_ms === null ? null : duration(latency_ms),
      outcome,
    ]),
  )
}

async function replay(
  conversation: string,
  flags: { readonly with?: string; readonly agent?: string },
  command: Command,
): Promise<void> {
  const { with: file, agent } = flags
  const changed =
    file === undefined
      ? {}
      : { agent: agent ?? path.basename(file).replace(/\.[^.]+$/, ''), code: await loadCode(file) }
  const answer = await ApiClient.of(command).post<{ rows: ReplayRow[] }>('/v1/replay', {
    conversation_id: conversation,
    ...changed,
  })
  print(command, answer, ({ rows }) => {
    const equal = rows.filter(({ verdict }) => verdict === 'equal').length
    console.log(`${equal} of ${rows.length} turns match the recording`)
    const first = rows.find(({ verdict }) => verdict !== 'equal')
    if (first === undefined) return
    console.log(`\nfirst difference: ${first.agent}, message ${first.message_id}`)
    console.log(`recorded: ${first.recorded}\nnow:      ${first.now}`)
  })
  if (answer.rows.some(({ verdict }) => verdict !== 'equal')) process.exitCode = 1
}

interface ProfileAnswer {
  readonly node: string
  readonly profile: {
    readonly nodes: readonly {
      id: number
      callFrame: { functionName: string }
      children?: number[]
    }[]
    readonly samples: readonly number[]
    readonly timeDeltas: readonly number[]
  }
}

const functionsShown = 15

async function profile(
  flags: { readonly agent: string; readonly duration: string; readonly output?: string },
  command: Command,
): Promise<void> {
  const answer = await ApiClient.of(command).post<ProfileAnswer>('/v1/profiles', {
    agent: flags.agent,
    duration: flags.duration,
  })
  print(command, answer, ({ profile: samples }) => {
    printTable(['FUNCTION', 'SELF', 'TOTAL'], functionTimes(samples))
  })
  await writeReport(flags.output ?? `${flags.agent}.cpuprofile`, JSON.stringify(answer.profile))
}

function functionTimes({ nodes, samples, timeDeltas }: ProfileAnswer['profile']): string[][] {
  const selfMicros = new Map<number, number>()
  samples.forEach((id, position) => {
    selfMicros.set(id, (selfMicros.get(id) ?? 0) + (timeDeltas[position] ?? 0))
  })
  const byId = new Map(nodes.map((node) => [node.id, node]))
  const totalOf = (id: number): number =>
    (byId.get(id)?.children ?? []).reduce(
      (sum, child) => sum + totalOf(child),
      selfMicros.get(id) ?? 0,
    )
  return nodes
    .map(({ id, callFrame }) => ({
      name: callFrame.functionName === '' ? '(anonymous)' : callFrame.functionName,
      self: (selfMicros.get(id) ?? 0) / 1_000,
      total: totalOf(id) / 1_000,
    }))
    .sort((left, right) => right.self - left.self)
    .slice(0, functionsShown)
    .map(({ name, self, total }) => [name, duration(self), duration(total)])
}
