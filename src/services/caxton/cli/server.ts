import { existsSync } from 'node:fs'
import { onceSignal, reloadCertificatesOnHangUp } from 'clustor/service'
import path from 'node:path'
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
  server
    .command('force-recover')
    .description('make this stopped node the only voter, after the majority was lost permanently')
    .option('--config <file>', `configuration in YAML; default: ${usualConfig}, if it is there`)
    .option('--yes', 'confirm that writes which this node lacks are lost')
    .action(forceRecover)
}

const usualConfig = '/etc/caxton/config.yaml'
const usualFile = (): string | null => (existsSync(usualConfig) ? usualConfig : null)

async function start(flags: StartFlags): Promise<void> {
  reloadCertificatesOnHangUp(console.error)
  const config = resolveConfig(flags.config ?? usualFile(), settingsOf(flags))
  // A node takes a second to load, and no other command needs it.
  const { runServer } = await import('../server/server.js')
  try {
    await runServer(config, { bootstrap: flags.bootstrap === true, stopped: whenStopped(flags) })
  } finally {
    // An open pipe would keep the process alive after a failure.
    if (flags.endWithStdin === true) process.stdin.destroy()
  }
  process.exit(0)
}

/** A second request ends the process at once. */
function whenStopped({ endWithStdin }: StartFlags): Promise<'drain'> {
  return new Promise((resolve) => {
    let ending = false
    const end = (): void => {
      if (ending) process.exit(1)
      ending = true
      resolve('drain')
    }
    onceSignal('SIGTERM', end, end)
    onceSignal('SIGINT', end, end)
    if (endWithStdin === true) process.stdin.resume().on('end', end).on('error', end)
  })
}

/** Runs on the stopped node's machine. */
async function forceRecover(
  flags: StartFlags & { yes?: boolean },
  command: Command,
): Promise<void> {
  const { values } = resolveConfig(flags.config ?? usualFile(), settingsOf(flags))
  if (flags.yes !== true) {
    command.error(
      'error: this makes this node the only voter, and loses the writes that it has not received; stop every node, then confirm with --yes',
    )
  }
  const { forceNodeRecovery } = await import('clustor')
  await forceNodeRecovery(path.resolve(values['node.data_dir'], 'raft'))
  console.log('Forced recovery complete; this node is the only voter.')
  console.log('Start it, then remove each lost node: caxton cluster remove --force --node NODE')
}

function settingsOf({ nodeId, join }: StartFlags): Partial<Settings> {
  return {
    ...(nodeId === undefined ? {} : { 'node.id': nodeId }),
    ...(join === undefined ? {} : { 'coordination.cluster.seeds': join.split(',') }),
  }
}
