import { forceNodeRecovery, runNode } from 'clustor'
import type { NodeProgram, NodeRun, StopMode } from 'clustor'
import type { CeptraOptions } from '../node/ceptra.js'
import { Ceptra } from '../node/ceptra.js'
import { readinessOf } from '../node/readiness.js'

/** Runs a node until it is stopped. It opens again after a forced recovery, its own or that of another node. */
export function runCeptra(options: CeptraOptions, stopped: Promise<StopMode>): Promise<void> {
  return runNode({
    dataDir: options.node.dataDir,
    stopped,
    open: (run) => openProgram(options, run),
    onRejoin: ({ message }, aside) => {
      options.systemLog.tell(
        'recovery',
        `${message}; this node rejoins, and what it had is in ${aside}`,
      )
    },
  })
}

async function openProgram(options: CeptraOptions, run: NodeRun): Promise<NodeProgram> {
  const recover = async (): Promise<void> => {
    await forceNodeRecovery(options.node.dataDir)
    options.systemLog.tell(
      'recovery',
      'recovered by force: this node is the only voter until others join',
    )
  }
  const ceptra = await Ceptra.open({
    ...options,
    onFailure: (error) => run.fail(error),
    onForceRecovery: () => run.restart(recover),
  })
  return {
    node: ceptra.services.node,
    start: () => ceptra.started().then(() => tellStarted(ceptra)),
    close: () => ceptra.close(),
  }
}

function tellStarted({ services }: Ceptra): void {
  const { ready, reasons } = readinessOf(services)
  services.systemLog.tell('started', `answers at ${services.url}`, {
    partitions: services.partitions.names.length,
    ready: String(ready),
    reasons: reasons.join(',') || 'none',
  })
}
