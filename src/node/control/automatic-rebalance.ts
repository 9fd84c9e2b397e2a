/** The option `rebalanceAfterMs`: the leader of `_control` rebalances a cluster that has been calm for that long. */
import { ClustorError } from '../../base/errors.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { TaskGroup } from '../common/task-group.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import { controlPartition } from './control-plane.js'
import type { ControlPlane } from './control-plane.js'
import { longTimeoutMs } from './partition-operations.js'
import { RebalanceRun } from './rebalance-run.js'
import type { RebalancePorts } from './rebalance-run.js'

interface AutomaticPorts extends RebalancePorts {
  readonly config: NodeConfig
  readonly tasks: TaskGroup
  readonly host: Pick<PartitionHost, 'get'>
  readonly control: () => ControlPlane | null
}

const lookMs = 250

export function rebalanceAutomatically(ports: AutomaticPorts): void {
  const { rebalanceAfterMs } = ports.config.options
  if (rebalanceAfterMs === 0) return
  let last = { circumstances: null as string | null, sinceMs: 0 }
  ports.tasks.every('rebalance the cluster', lookMs, async () => {
    const [control, circumstances] = [ports.control(), calmCircumstances(ports)]
    if (circumstances !== last.circumstances) last = { circumstances, sinceMs: performance.now() }
    const isDue = performance.now() - last.sinceMs >= rebalanceAfterMs
    if (control === null || circumstances === null || !isDue) return
    const isWanted = (): boolean => calmCircumstances(ports) === circumstances
    try {
      const limits = { timeoutMs: longTimeoutMs, isWanted, needsAllVoters: true }
      await new RebalanceRun(ports, control, limits).run()
    } catch (error) {
      if (!(error instanceof ClustorError && error.code === 'ERR_ABORTED')) throw error
    } finally {
      last = { circumstances, sinceMs: performance.now() }
    }
  })
}

/** A text that changes with the nodes and their states. Null unless this node leads `_control` and reaches every node: what a
 *  rebalance did during a restart would have to be undone after it. */
function calmCircumstances({
  authority,
  host,
  members,
  isConnected,
}: AutomaticPorts): string | null {
  const state = authority.currentState
  if (state?.gates.includes('rebalancing') !== true) return null
  const isCalm = state.nodes.every(
    ({ replica, state: own }) =>
      own !== 'leaving' && (replica === members.self || isConnected(replica)),
  )
  if (!isCalm || host.get(controlPartition)?.status().role !== 'leader') return null
  return state.nodes.map((node) => `${node.replica} ${node.state} ${node.zone}`).join()
}
