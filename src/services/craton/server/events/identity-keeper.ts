import { version } from '../../core/version.js'
import { writeIdentity } from '../../store/identity.js'
import { cratonGates } from '../cluster/gates.js'
import type { Services } from '../services.js'
import { Turns } from '../../store/turns.js'

/** Keeps `meta/state.json` up to what is durable, so that the files can be checked without the server. */
export class IdentityKeeper {
  readonly #services: Services
  readonly #apiAddress: string
  readonly #turns = new Turns()
  #isStopped = false

  /** @param apiAddress where this node's API listens. */
  constructor(services: Services, apiAddress: string) {
    this.#apiAddress = apiAddress.replace('0.0.0.0', '127.0.0.1')
    this.#services = services
  }

  /** Runs until `stop`. */
  async run(): Promise<void> {
    const { log } = this.#services.replica
    while (!this.#isStopped) await Promise.all([log.synced.next(), this.#refresh()])
  }

  write(): Promise<void> {
    return this.#turns.take(() => this.#write())
  }

  async #refresh(): Promise<void> {
    const { logger, replica } = this.#services
    // While a snapshot is installed there is nothing to sign.
    if (replica.log.durable.index === 0) return
    // The checkpoint before stays true, so a full disk is no reason to stop.
    await this.write().catch((error: unknown) => {
      logger.warn({}, `meta/state.json stays behind: ${(error as Error).message}`)
    })
  }

  async #write(): Promise<void> {
    const { config, members, notary, replica } = this.#services
    const { size, index } = replica.log.durable
    await writeIdentity(config.storage.data_dir, {
      format: 1,
      version,
      cluster_name: config.server.cluster_name,
      node_id: members.self.id,
      api_address: `http://${this.#apiAddress}`,
      log_key: notary.verifier,
      checkpoint: notary.checkpointAt(size),
      commit_index: index,
      epoch: replica.epoch,
      gates: cratonGates.filter((gate) => replica.usesGate(gate)),
    })
  }

  /** Writes it for the last time. The log is still open. */
  async stop(): Promise<void> {
    const { log } = this.#services.replica
    await log.flush().catch((error: unknown) => {
      if (log.disk.isWritable) throw error
    })
    this.#isStopped = true
    await this.#refresh()
  }
}
