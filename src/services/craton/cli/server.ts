import path from 'node:path'
import type { StopMode } from 'clustor'
import { escapeConsole, onceSignal, reloadCertificatesOnHangUp } from 'clustor/service'
import { Command, Option } from 'commander'
import { version } from '../core/version.js'
import { ConfigError, configKeys } from '../server/config/config-keys.js'
import type { Config } from '../server/config/config.js'
import { loadConfig } from '../server/config/config.js'
import { checkAccess } from '../server/api/api-keys.js'
import { Members } from '../server/cluster/members.js'
import { credentialsOf } from '../server/config/credentials.js'
import type { Addresses } from '../server/server.js'
import type { Services } from '../server/services.js'
import { Logger } from '../server/telemetry/log.js'
import { finishHelp } from './help.js'

/** As sysexits.h has them. */
const exitCodes = { configuration: 64, damaged: 65, directory: 73 }

const firstSteps = `

Try:
  craton-admin append cart-7 Added '{"sku":"A1"}'
  craton-admin sql 'SELECT * FROM events'
  craton-admin receipt 0 > r && craton-admin verify --receipt r`

interface Flags {
  readonly config?: string
  readonly nodeId?: string
  readonly bind?: string
  readonly dataDir?: string
  readonly clusterPeers?: string
  readonly logLevel?: string
  readonly validate?: true
  readonly forceRecover?: true
}

const program = new Command('craton-server')
  .usage('[OPTIONS]')
  .description('Runs a node of craton, a replicated event store with cryptographic proofs.')
  .option('--config <PATH>', 'Configuration file path')
  .option('--node-id <ID>', 'Node identifier (overrides config)')
  .option('--bind <ADDR>', 'Bind address (overrides config)')
  .option('--data-dir <PATH>', 'Data directory (overrides config)')
  .option('--cluster-peers <PEERS>', 'Comma-separated peer addresses')
  .addOption(new Option('--log-level <LEVEL>', 'Log level: trace, debug, info, warn, error'))
  .option('--validate', 'Check the configuration and exit')
  .option('--force-recover', 'Continue with this node alone after the majority is permanently lost')
  .helpOption('-h, --help', 'Print help')
  .version(version, '-V, --version', 'Print version')
  .action(run)
escapeConsole()
await finishHelp(program).parseAsync()

async function run(flags: Flags): Promise<void> {
  try {
    const config = loadConfig(flags.config, process.env, {
      'server.node_id': flags.nodeId,
      'server.bind_address': flags.bind,
      'server.cluster_peers': flags.clusterPeers,
      'storage.data_dir': flags.dataDir === undefined ? undefined : path.resolve(flags.dataDir),
      'telemetry.log_level': flags.logLevel,
    })
    if (flags.validate === true) validate(config)
    else await serve(config, flags.forceRecover === true)
  } catch (error) {
    process.exit(refuse(error))
  }
}

function validate(config: Config): void {
  credentialsOf(config)
  checkAccess(config)
  const { self, all } = new Members(config)
  console.log(`The configuration is valid: node ${self.id} of ${all.length}.`)
}

/** Says why the server does not start. @returns the exit code. */
function refuse(error: unknown): number {
  const problems = error instanceof ConfigError ? error.problems : [(error as Error).message]
  for (const problem of problems) console.error(`craton-server: ${problem}`)
  if (error instanceof ConfigError) return exitCodes.configuration
  const { code } = error as { code?: string }
  if (code === undefined) console.error(error)
  return code === 'log_damaged' || code === 'ERR_LOG_CORRUPT'
    ? exitCodes.damaged
    : exitCodes.directory
}

async function serve(config: Config, isForced: boolean): Promise<void> {
  // Every line of the log is JSON, also what a library warns of.
  const logger = new Logger('craton_server', config.telemetry.log_level)
  reloadCertificatesOnHangUp((message) => logger.info({ signal: 'SIGHUP' }, message))
  process.removeAllListeners('warning').on('warning', ({ name, message }) => {
    logger.warn({ name }, message)
  })
  const { runServer } = await import('../server/server.js')
  let stop: (mode: StopMode) => void = () => undefined
  const drain = (): void => stop('drain')
  let hasServed = false
  await runServer(config, {
    isForced,
    stopped: new Promise((resolve) => (stop = resolve)),
    onServing: (services, addresses) => {
      if (hasServed) return
      hasServed = true
      onceSignal('SIGINT', drain)
      onceSignal('SIGTERM', drain)
      printAddresses(services, addresses)
    },
    onFault: (error) => {
      console.error(error)
      process.exit(1)
    },
  })
  process.exit(0)
}

function printAddresses(
  { config, replica, notary }: Services,
  { api, front, metrics }: Addresses,
): void {
  const isFirstTry = replica.log.size === 0 && api === configKeys.server.bind_address.default
  const [host = '', port = ''] = front.split(':')
  console.log(`craton ${version} serves ${config.storage.data_dir}
  API      ${config.security.tls_cert === '' ? 'http' : 'https'}://${api}
  SQL      psql -h ${host} -p ${port} default
  health   http://${front}/ready
  metrics  http://${metrics}/metrics
  console  http://${replica.consoleAddress}/console
  log key  ${notary.verifier}${isFirstTry ? firstSteps : ''}`)
}
