import { createWriteStream } from 'node:fs'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import type { Command } from 'commander'
import { packTar } from 'modern-tar'
import { readConfigFile } from '../config/config.js'
import { ApiClient } from './api-client.js'
import { print, printSilent, printTable } from './output.js'
import type { Silent } from './output.js'

export function diagnoseCommands(program: Command): void {
  program
    .command('debug')
    .description('collect diagnostics')
    .command('dump')
    .description('write configuration, status and recent trace of all nodes to one file')
    .option('--output <file>', 'the archive to write', 'caxton-debug.tar.gz')
    .action(dump)
  program
    .command('config')
    .description('inspect the running configuration')
    .command('diff')
    .description('compare a running node with a file; exit code 1 when they differ')
    .requiredOption('--baseline <file>', 'a configuration in YAML')
    .action(diff)
}

/** One folder for each node that answers. */
async function dump({ output }: { readonly output: string }, command: Command): Promise<void> {
  const { rows, silent } = await ApiClient.of(command).post<{
    rows: readonly ({ readonly node: string } & Record<string, unknown>)[]
    silent: readonly Silent[]
  }>('/v1/diagnostics')
  const entries = rows.flatMap(({ node, ...files }) =>
    Object.entries(files).map(([name, content]) => {
      const text = typeof content === 'string' ? content : JSON.stringify(content, null, 2)
      const body = Buffer.from(text)
      return { header: { name: `${node}/${name}`, size: body.length }, body }
    }),
  )
  const archive = await packTar(entries)
  await pipeline(Readable.from([archive]), createGzip(), createWriteStream(output))
  print(command, { output, nodes: rows.map(({ node }) => node), silent }, () => {
    console.log(`written: ${output}, with ${entries.length} files from ${rows.length} nodes`)
    printSilent(silent)
  })
}

interface Running {
  readonly node: string
  readonly settings: Readonly<Record<string, { readonly value: unknown; readonly source: string }>>
}

async function diff({ baseline }: { readonly baseline: string }, command: Command): Promise<void> {
  const wanted = Object.entries(readConfigFile(baseline))
  const { node, settings } = await ApiClient.of(command).get<Running>('/v1/config')
  const rows = wanted.flatMap(([key, value]) => {
    const running = settings[key]
    if (running?.value === '***' || JSON.stringify(running?.value) === JSON.stringify(value))
      return []
    return [{ key, baseline: value, running: running?.value, source: running?.source }]
  })
  print(command, rows, () => {
    if (rows.length === 0) {
      console.log(`${node} matches ${baseline}`)
      return
    }
    printTable(
      ['KEY', 'BASELINE', 'RUNNING', 'SOURCE'],
      rows.map((row) => [row.key, row.baseline, row.running, row.source]),
    )
  })
  if (rows.length > 0) process.exitCode = 1
}
