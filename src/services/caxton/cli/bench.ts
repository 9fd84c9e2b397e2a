import { tmpdir } from 'node:os'
import { Option } from 'commander'
import type { Command } from 'commander'
import { readCount } from './flags.js'
import { print, printTable } from './output.js'

const subjects = ['nats', 'fast-wasm', 'fast-js', 'durable-js', 'durable-wasm', 'plain-proposals']

export function benchCommands(program: Command): void {
  program
    .command('bench')
    .description('run benchmarks on this machine')
    .command('agents')
    .description(
      'compare agents with NATS request/reply and plain proposals, with 64 requests in flight',
    )
    .option('--dir <folder>', 'a directory on the disk to measure', tmpdir())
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
}
