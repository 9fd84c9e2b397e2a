import { runNode } from 'clustor'
import type { StopMode } from 'clustor'
import { DiskRecovery } from 'clustor/service'
import { putAside } from '../store/aside.js'
import { carryOwnRemovals } from '../store/carried-removals.js'
import { ProbePorts } from './api/probe-ports.js'
import { engineDirectory } from './cluster/engine.js'
import { recoverIfForced } from './cluster/force-recover.js'
import type { Config } from './config/config.js'
import { ServerProgram } from './program.js'
import type { Services } from './services.js'
import { Logger } from './telemetry/log.js'

/** Where a server listens, by what for. */
export interface Addresses {
  readonly api: string
  /** Health and SQL. */
  readonly front: string
  readonly metrics: string
}

/** How to run a node. */
export interface RunOptions {
  /** The majority is lost for good, and this node goes on alone. */
  readonly isForced: boolean
  readonly stopped: Promise<StopMode>
  /** Called when the node serves: once, and again whenever it has rejoined its cluster. */
  readonly onServing: (services: Services, addresses: Addresses) => void
  /** Hears that the server cannot go on. */
  readonly onFault: (error: unknown) => void
}

/** Runs a node until it is stopped. Everything that was answered is on the disk then. */
export async function runServer(config: Config, options: RunOptions): Promise<void> {
  const { data_dir: directory, sync_mode } = config.storage
  const logger = new Logger('craton_server', config.telemetry.log_level)
  if (sync_mode === 'async') {
    const message =
      'Appends are answered before the disk has them: a power failure may lose the last ones'
    logger.warn({ sync_mode }, message)
  }
  const recovery = new DiskRecovery({
    onRestart: ({ code, message: problem }, delayMs) => {
      logger.error({ code, problem, delay_ms: delayMs }, 'The disk has failed; the node restarts')
    },
  })
  const probes = new ProbePorts(config, recovery)
  try {
    const probeAddresses = await probes.listen()
    await recoverIfForced(config, logger, options)
    const onServing = (services: Services, api: string): void => {
      options.onServing(services, { api, ...probeAddresses })
    }
    const setAside = async (): Promise<string> => {
      for (const problem of await carryOwnRemovals(directory))
        logger.warn({ problem }, 'Erasures that only this node knew of may be lost')
      return putAside(directory) ?? directory
    }
    const onRejoin = ({ message: reason }: { readonly message: string }, aside: string): void => {
      const message =
        'The cluster went on without this node; its files were put aside, and it rejoins'
      logger.warn({ aside, reason }, message)
    }
    const rejoin = async (): Promise<void> => {
      onRejoin({ message: 'its Raft log was lost' }, await setAside())
    }
    const common = { config, logger, probes, recovery, rejoin, onServing, onFault: options.onFault }
    await runNode(
      recovery.supervise({
        dataDir: engineDirectory(config),
        stopped: options.stopped,
        open: (run) => ServerProgram.open({ ...common, run }),
        setAside,
        onRejoin,
      }),
    )
  } finally {
    await probes.close()
  }
}
