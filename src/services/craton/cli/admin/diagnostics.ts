import { createWriteStream } from 'node:fs'
import { statfs } from 'node:fs/promises'
import os from 'node:os'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import type { Command } from 'commander'
import { packTar } from 'modern-tar/fs'
import type { CratonClient } from '../../client/client.js'
import { version } from '../../core/version.js'
import { common, connect, print } from '../run.js'

/** What a bundle holds: answers of the node, none of them with an event in it. */
const questions = {
  'status.json': '/v1/status',
  'cluster.json': '/v1/cluster',
  'configuration.json': '/v1/configuration',
  'tenants.json': '/v1/tenants',
  'checkpoint.txt': '/v1/log/checkpoint',
  'metrics.txt': '/metrics',
} as const

export function addDiagnosticsCommands(program: Command): void {
  program
    .command('diagnostics')
    .description('collect diagnostics')
    .command('export')
    .description('archive the status, configuration and metrics of a node, without any events')
    .requiredOption('--output <FILE>', 'such as craton-diag.tar.gz')
    .action(exportBundle)
}

async function exportBundle(
  { output }: { readonly output: string },
  command: Command,
): Promise<void> {
  const options = common(command)
  const client = connect(options)
  const answers = await Promise.all(
    Object.entries(questions).map(async ([target, path]) => ({
      type: 'content' as const,
      target,
      content: await ask(client, path),
    })),
  )
  const { bavail, blocks, bsize } = await statfs('.')
  const machine = {
    version,
    node: process.version,
    platform: `${os.type()} ${os.release()} ${os.arch()}`,
    processors: os.cpus().length,
    load: os.loadavg(),
    memory: { total: os.totalmem(), free: os.freemem() },
    disk: { total: blocks * bsize, free: bavail * bsize },
  }
  const content = `${JSON.stringify(machine, null, 2)}\n`
  const files = [...answers, { type: 'content' as const, target: 'machine.json', content }]
  await pipeline(packTar(files), createGzip(), createWriteStream(output, { mode: 0o600 }))
  const names = files.map(({ target }) => target)
  print(options, { output, files: names }, () => `${output}: ${names.join(', ')}`)
}

/** A node that does not answer is part of the picture. */
async function ask(client: CratonClient, path: string): Promise<string> {
  try {
    return await (await client.request('GET', path)).text()
  } catch (error) {
    return `no answer: ${(error as Error).message}\n`
  }
}
