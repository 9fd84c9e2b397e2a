import type { Login, PostgresCluster } from './cluster.js'
import { Wire } from './wire.js'

/** Opens the connections of readers, and keeps the last few that were given back. */
export class WirePool {
  readonly #cluster: PostgresCluster
  readonly #idleMax: number
  /** The oldest first. */
  #idle: Wire[] = []

  constructor(cluster: PostgresCluster, idleMax: number) {
    this.#cluster = cluster
    this.#idleMax = idleMax
  }

  async take(login: Login): Promise<Wire> {
    const found = this.#idle.findLast((wire) => wire.isOpen && wire.database === login.database)
    this.#idle = this.#idle.filter((wire) => wire.isOpen && wire !== found)
    return found ?? new Wire(await this.#cluster.connect(login), login.database)
  }

  give(wire: Wire): void {
    if (wire.status === 'I') this.#idle.push(wire)
    else wire.close()
    if (this.#idle.length > this.#idleMax) this.#idle.shift()?.close()
  }
}
