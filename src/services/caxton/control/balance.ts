import type { Host } from '../host/host.js'
import { planRebalance } from '../host/placement.js'

export interface MoveRow {
  readonly agent: string
  readonly from: string
  readonly to: string | null
  readonly result: string
}

/** Moves agents from the fullest nodes to the emptiest ones. Only the leader can. */
export async function rebalance(host: Host, { dryRun }: { dryRun: boolean }): Promise<MoveRow[]> {
  const { leader } = host.partition.status()
  if (leader !== null && leader !== host.id) {
    return host.peers.call<MoveRow[]>(leader, 'rebalance', { dryRun }, { timeoutMs: 60_000 })
  }
  const plans = planRebalance(host.machine.agents(), host.delivery.placement.usable())
  if (!dryRun && plans.length > 0) await host.delivery.placement.move(plans)
  return plans.map(({ agent, from, to }) => {
    const isThere = host.machine.residents.get(agent)?.agent.node === to
    return { agent, from, to, result: dryRun ? 'planned' : isThere ? 'moved' : 'under way' }
  })
}
