import { existsSync } from 'node:fs'
import { reloadCertificatesOnHangUp } from 'clustor/service'
import type { Command } from 'commander'
import { resolveConfig } from '../config/config.js'
import type { Settings } from '../config/settings.js'

interface StartFlags {
  readonly config?: string
  readonly bootstrap?: boolean
  readonly join?: string
  readonly nodeId?: string
  readonly endWithStdin?: boolean
}

export function serverCommands(program: Command): void {
  const server = program.command('server').description('run a node')
  server
    .command('start')
    .description('run a node in the foreground')
    .option('--config <file>', `configuration in YAML; default: ${usualConfig}, if it is there`)
    .option('--bootstrap', 'create a new cluster')
    .option('--join <addresses>', 'join the cluster of these nodes, host:7946[,…]')
    .option('--node-id <name>', 'name of this node; default: the host name')
    .option('--end-with-stdin', 'exit when standard input closes')
    .action(start)
}

const usualConfig = '/etc/caxton/config.yaml'
const usualFile = (): string | null => (existsSync(usualConfig) ? usualConfig : null)

async function start(flags: StartFlags): Promise<void> {
  reloadCertificatesOnHangUp(console.error)
  const config = resolveConfig(flags.config ?? usualFile(), settingsOf(flags))
  // A node takes a second to load, and no other command needs it.
  const { Server } = await import('../server/server.js')
  const server = await Server.start(config, { bootstrap: flags.bootstrap === true })
  console.log(`${config.values['node.id']} is listening on ${server.url}`)
  let ending = false
  const end = (): void => {
    if (ending) process.exit(1)
    ending = true
    server.end().then(
      () => process.exit(0),
      (error: unknown) => {
        console.error(error)
        process.exit(1)
      },
    )
  }
  process.on('SIGTERM', end)
  process.on('SIGINT', end)
  if (flags.endWithStdin === true) process.stdin.resume().on('end', end).on('error', end)
}

function settingsOf({ nodeId, join }: StartFlags): Partial<Settings> {
  return {
    ...(nodeId === undefined ? {} : { 'node.id': nodeId }),
    ...(join === undefined ? {} : { 'coordination.cluster.seeds': join.split(',') }),
  }
}
