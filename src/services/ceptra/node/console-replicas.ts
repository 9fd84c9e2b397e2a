import type { CellFacts, SectionFacts } from 'clustor/admin'
import type { PartitionService } from '../partition/partition-service.js'
import { figure } from './console-outlook.js'
import type { Services } from './services.js'

interface Comparison {
  readonly index: number
  /** By node. A digest never changes, so only the nodes that are missing are asked again. */
  readonly digests: Map<string, string>
  askedMs: number
}

const retryMs = 15_000

/** Whether the replicas had the same state at the last `ceptra digest`. The console asks for no digest itself: that would be a write. */
export class ConsoleReplicas {
  readonly #services: Pick<Services, 'node' | 'peers'>
  readonly #comparisons = new Map<string, Comparison>()

  constructor(services: Pick<Services, 'node' | 'peers'>) {
    this.#services = services
  }

  async show(partitions: readonly PartitionService[]): Promise<SectionFacts> {
    const facts = partitions.map(async (each) => [each.name, await this.#compare(each)] as const)
    return { title: 'Replicas compared', facts: await Promise.all(facts), command: 'ceptra digest' }
  }

  async #compare(partition: PartitionService): Promise<CellFacts> {
    const last = await partition.ask('lastDigest', null)
    if (last === null) return 'not compared lately'
    const [index, own] = last
    const { node } = this.#services
    let comparison = this.#comparisons.get(partition.name)
    if (comparison?.index !== index) {
      comparison = { index, digests: new Map([[node.nodeId, own]]), askedMs: -Infinity }
      this.#comparisons.set(partition.name, comparison)
    }
    const urls = Object.entries(node.control.urls())
    if (performance.now() - comparison.askedMs > retryMs)
      this.#ask(urls, partition.name, comparison)
    return verdictOf(comparison, urls.length)
  }

  /** The page does not wait for the answers, and a node that gives none is not counted. */
  #ask(urls: readonly [string, string][], partition: string, comparison: Comparison): void {
    const { index, digests } = comparison
    comparison.askedMs = performance.now()
    for (const [node, url] of urls.filter(([each]) => !digests.has(each))) {
      this.#services.peers
        .call<{ sha256: string }>(`${url}/v1/digest/${index}?partition=${partition}`)
        .then(
          ({ sha256 }) => digests.set(node, sha256),
          () => undefined,
        )
    }
  }
}

export function verdictOf(
  { index, digests }: Omit<Comparison, 'askedMs'>,
  nodeCount: number,
): CellFacts {
  const place = `at entry ${figure(index)}`
  if (new Set(digests.values()).size > 1) return { text: `they differ ${place}`, isWrong: true }
  return digests.size === 1
    ? `no other digest ${place}`
    : `${digests.size} of ${nodeCount} equal ${place}`
}
