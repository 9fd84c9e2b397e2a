import { tmpdir } from 'node:os'
import { Option } from 'commander'
import type { Command } from 'commander'
import { readCount } from './flags.js'
import { print, printTable } from './output.js'

const subjects = ['nats', 'fast-wasm', 'fast-js', 'durable-js', 'durable-wasm', 'plain-proposals']

export function benchCommands(program: Command): void {
  program
    .command('bench')
    .description('measure this machine')
    .command('agents')
    .description('agents beside NATS request/reply and plain proposals, 64 in flight')
    .option('--dir <folder>', 'on the disk that is to be measured', tmpdir())
    .option('--rounds <count>', 'of a second for each subject', readCount, 5)
    .addOption(new Option('--only <subjects...>', 'leave the others out').choices(subjects))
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
