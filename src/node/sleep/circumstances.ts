import { createHash } from 'node:crypto'

import type { NodeConfig } from '../../config/node-config.js'
import { membersOf } from '../../control-plane/wanted-members.js'
import { migrationsOfCode } from '../../database/runtime/database.js'
import { codeOf } from '../../machine/definition.js'
import { offerOf } from '../../machine/metadata/machine-code.js'
import type { Authority } from '../control/authority.js'
import type { Machines } from '../control/directory-reconciler.js'
import type { PartitionHost } from '../partitions/partition-host.js'

export interface CircumstancePorts {
  readonly config: NodeConfig
  readonly machines: Machines | undefined
  readonly authority: Authority
  readonly host: Pick<PartitionHost, 'keys'>
}

/** What gives a partition work from outside: its placement, the gates, the keys, the deployed code, and two options. */
export class Circumstances {
  readonly #ports: CircumstancePorts
  /** By the name of a machine. It cannot change while the node runs. */
  readonly #deployed = new Map<string, string>()

  constructor(ports: CircumstancePorts) {
    this.#ports = ports
  }

  /** Null while this node's copy of `_control` is being replayed, or does not list the partition. */
  of(name: string): string | null {
    const { authority, host } = this.#ports
    const [state, partition] = [authority.currentState, authority.partition(name)]
    if (state === null || partition === undefined) return null
    const members = membersOf(state, partition).map(({ replica }) => replica)
    const keys = host.keys === undefined ? 'none' : (state.keyEpoch ?? 0)
    const deployed = this.#deployedOf(partition.machine)
    return `${partition.routingEpoch} ${members.join()} ${state.gates.length} ${keys} ${deployed}`
  }

  #deployedOf(machine: string): string {
    const known = this.#deployed.get(machine)
    if (known !== undefined) return known
    const { machines, config } = this.#ports
    const code = codeOf(machines?.[machine])
    const migrations = code && migrationsOfCode(code)?.migrations.map(({ name }) => name)
    const facts = [
      code && offerOf(code),
      migrations,
      config.options.databaseFormat,
      config.backupTo,
    ]
    const hash = createHash('sha256').update(JSON.stringify(facts)).digest('hex').slice(0, 16)
    this.#deployed.set(machine, hash)
    return hash
  }
}
