import { Option } from 'commander'
import type { Command } from 'commander'
import { diskTmpdir } from 'clustor/service'
import type { ChatOptions } from '../bench/chat.js'
import { readCount } from './flags.js'
import { print, printTable } from './output.js'

const subjects = ['nats', 'fast-wasm', 'fast-js', 'durable-js', 'durable-wasm', 'plain-proposals']

export function benchCommands(program: Command): void {
  const bench = program.command('bench').description('run benchmarks on this machine')
  bench
    .command('agents')
    .description(
      'compare agents with NATS request/reply and plain proposals, with 64 requests in flight',
    )
    .option('--dir <folder>', 'a directory on the disk to measure', diskTmpdir())
    .option('--rounds <count>', 'number of one-second rounds per subject', readCount, 5)
    .addOption(new Option('--only <subjects...>', 'measure only these subjects').choices(subjects))
    .option('--json', 'print the figures as JSON')
    .action(async (flags: { dir: string; rounds: number; only?: string[] }, command: Command) => {
      const { benchAgents } = await import('../bench/agents.js')
      print(command, await benchAgents(flags), ({ rows, ratios }) => {
        printTable(
          ['SUBJECT', 'REQUESTS/s', 'CPU'],
          rows.map((row) => [
            row.name,
            Math.round(row.perSecond),
            `${row.processorMicros.toFixed(1)}µs`,
          ]),
        )
        for (const { of, to, ratio } of ratios) console.log(`${of}: ${ratio.toFixed(2)} × ${to}`)
      })
    })
  bench
    .command('sandboxes')
    .description('measure the processor time and memory of many agents and many keys')
    .option('--dir <folder>', 'a directory for the log', diskTmpdir())
    .option('--agents <count>', 'number of agents', readCount, 4_500)
    .option('--keys <count>', 'number of keys of one agent', readCount, 100_000)
    .option('--json', 'print the figures as JSON')
    .action(sandboxes)
  bench
    .command('keys')
    .description(
      'measure 40 keys that wait for a 2 s model, and many keys with 1 KiB of state each',
    )
    .option('--dir <folder>', 'a directory for the log', diskTmpdir())
    .option('--keys <count>', 'number of keys with state', readCount, 100_000)
    .option('--json', 'print the figures as JSON')
    .action(keys)
  chatCommand(bench)
}

function chatCommand(bench: Command): void {
  bench
    .command('chat')
    .description(
      'measure streamed chats with the OpenAI SDK on three local nodes, and turns that wait for a signal',
    )
    .option('--dir <folder>', 'a directory for the logs', diskTmpdir())
    .option('--chats <count>', 'number of chats, each of 300 tokens', readCount, 300)
    .option('--waiting <count>', 'number of turns that wait', readCount, 10_000)
    .option('--against <file>', 'the bin/caxton.js of another build, to run the same chats')
    .option('--json', 'print the figures as JSON')
    .action(async (flags: ChatOptions, command: Command) => {
      const { benchChat } = await import('../bench/chat.js')
      print(command, await benchChat(flags), ({ rows, waiting }) => {
        printTable(
          ['BUILD', 'TOKENS/s', 'CPU/TOKEN', 'BUSIEST NODE'],
          rows.map((row) => [
            row.build,
            Math.round(row.tokensPerSecond),
            `${Math.round(row.tokenMicros)}µs`,
            `${Math.round(100 * row.busiestNodeShare)}%`,
          ]),
        )
        console.log(
          `${waiting.count} turns wait for a signal: a node grew by ${inMiB(waiting.grownBytes)}`,
        )
      })
    })
}

const inMiB = (bytes: number): string => `${Math.round(bytes / 2 ** 20)}MiB`

async function keys(flags: { dir: string; keys: number }, command: Command): Promise<void> {
  const { benchKeys } = await import('../bench/keys.js')
  print(
    command,
    await benchKeys(flags),
    ({ conversations, keys: { count, perSecond, peakBytes } }) => {
      const { modelMs, slowestMs } = conversations
      console.log(
        `${conversations.count} conversations with a ${modelMs} ms model: all answered in ${Math.round(slowestMs)} ms`,
      )
      console.log(
        `${count} keys with 1 KiB each: ${Math.round(perSecond)} new keys/s, peak memory ${inMiB(peakBytes)}`,
      )
    },
  )
}

async function sandboxes(
  flags: { dir: string; agents: number; keys: number },
  command: Command,
): Promise<void> {
  const { benchSandboxes } = await import('../bench/sandboxes.js')
  print(command, { rows: await benchSandboxes(flags) }, ({ rows }) => {
    printTable(
      ['SUBJECT', 'FIRST CPU', 'LATER CPU', 'SANDBOXES', 'PROCESS'],
      rows.map((row) => [
        row.name,
        `${Math.round(row.firstMicros)}µs`,
        `${Math.round(row.laterMicros)}µs`,
        inMiB(row.sandboxBytes),
        inMiB(row.processBytes),
      ]),
    )
  })
}
