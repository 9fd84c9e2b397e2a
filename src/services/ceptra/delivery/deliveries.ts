import { isRetryable, messageOf } from '../errors.js'
import type { PartitionService } from '../partition/partition-service.js'
import type { Partitions } from '../partition/partitions.js'
import type { SystemLog } from '../telemetry/system-log.js'
import type { Background } from '../waiting.js'
import type { SecretFiles } from './secret-files.js'
import { Sender } from './sender.js'
import type { SenderPorts } from './sender.js'

interface DeliveryPorts {
  /** Where this node answers. */
  readonly url: string
  readonly partitions: Partitions
  readonly secrets: SecretFiles
  readonly systemLog: SystemLog
}

const pollMs = 500
const secretsCheckMs = 2_000

/** Delivers the events of every partition that this node leads, and checks the files that sinks need. */
export function startDeliveries(ports: DeliveryPorts, background: Background): void {
  const { url: nodeUrl, partitions, secrets, systemLog } = ports
  for (const name of partitions.names) {
    const deliveries = new Deliveries({
      nodeUrl,
      partition: partitions.names.length > 1 ? name : null,
      secrets,
      unrecorded: new Map(),
      signal: background.signal,
      log: (message) => systemLog.tell('delivery', message, { partition: name }),
    })
    background.repeat('delivery', pollMs, () => deliveries.poll(partitions.find(name)))
  }
  background.repeat('secrets', secretsCheckMs, async () => {
    const sinks = (await partitions.open[0]?.ask('sinks', null)) ?? []
    await secrets.check(sinks.map(({ key, sink }) => ({ ...sink, name: key })))
  })
}

/** The senders of one partition. A replicated cursor says how far each sink is, so a new leader repeats at most the last request
 *  of the old one, under the same ids. */
class Deliveries {
  readonly #ports: SenderPorts
  /** By key. A version that changes the options of a sink gets a new sender, which does not wait out the old one's back-off. */
  readonly #senders = new Map<string, { readonly options: string; readonly sender: Sender }>()
  readonly #busy = new Set<string>()

  constructor(ports: SenderPorts) {
    this.#ports = ports
  }

  /** Starts each sender that is idle and due, without waiting for it: a sink that hangs delays no other. */
  async poll(partition: PartitionService | undefined): Promise<void> {
    const sinks = partition?.leads ? await partition.ask('sinks', null) : []
    for (const key of this.#senders.keys())
      if (!sinks.some((each) => each.key === key)) this.#senders.delete(key)
    if (partition === undefined) return
    for (const work of sinks) {
      const { key } = work
      const options = JSON.stringify([work.sink, work.isGated])
      const known = this.#senders.get(key)
      const sender = known?.options === options ? known.sender : new Sender(work, this.#ports)
      this.#senders.set(key, { options, sender })
      if (this.#busy.has(key) || !sender.isDue(work)) continue
      this.#busy.add(key)
      sender
        .run(partition, () => partition.leads && this.#senders.get(key)?.sender === sender)
        .catch((error: unknown) => this.#logFailure(key, error))
        .finally(() => this.#busy.delete(key))
    }
  }

  #logFailure(key: string, error: unknown): void {
    if (isRetryable(error) || this.#ports.signal.aborted) return
    this.#ports.log(`cannot record the deliveries to the sink ${key}: ${messageOf(error)}`)
  }
}
