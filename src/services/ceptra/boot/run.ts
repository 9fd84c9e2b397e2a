import { setAside } from 'clustor'
import { forceLogs } from '../cluster/recovery.js'
import type { CeptraOptions, Ending } from '../node/ceptra.js'
import { Ceptra } from '../node/ceptra.js'
import { readinessOf } from '../node/readiness.js'

/** `drain` hands the leaderships over first; `halt` is for a cluster that ends as a whole. */
export interface Stop {
  readonly kind: 'drain' | 'halt'
}

/** Runs a node until it is stopped. It opens again after a forced recovery, its own or that of another node. */
export async function runNode(options: CeptraOptions, stopped: Promise<Stop>): Promise<void> {
  const { dataDir } = options.node
  for (;;) {
    const ceptra = await Ceptra.open(options)
    const ending = await serve(ceptra, stopped)
    if (ending.kind === 'failed') throw ending.error
    if (ending.kind === 'force-recovery') {
      await forceLogs(dataDir, ceptra.services.partitions.names)
      options.systemLog.tell(
        'recovery',
        'recovered by force: this node is the only voter until others join',
      )
    } else if (ending.kind === 'left-behind') {
      const aside = await setAside(dataDir)
      options.systemLog.tell(
        'recovery',
        `${ending.why}; this node rejoins, and what it had is in ${aside}`,
      )
    } else return
  }
}

async function serve(ceptra: Ceptra, stopped: Promise<Stop>): Promise<Ending | Stop> {
  const over = Promise.race([stopped, ceptra.ending])
  try {
    const early = await Promise.race([over, ceptra.started().then(() => null)])
    if (early !== null) return early
    tellStarted(ceptra)
    const ending = await over
    if (ending.kind === 'drain') await ceptra.services.node.drain()
    return ending
  } finally {
    await ceptra.close()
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
