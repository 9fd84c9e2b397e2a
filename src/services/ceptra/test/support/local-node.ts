import { mkdtemp, rm } from 'node:fs/promises'
import path from 'node:path'
import type { ExecutionContext } from 'ava'
import { until } from 'clustor/testing'
import { diskTmpdir } from 'clustor/service'
import { CeptraClient } from '../../client.js'
import type { CeptraOptions } from '../../node/ceptra.js'
import { Ceptra } from '../../node/ceptra.js'
import type { Services } from '../../node/services.js'
import { SystemLog } from '../../telemetry/system-log.js'

/** A node in this process, with options of the engine that no variable sets. It can be closed and opened again. */
export class LocalNode {
  readonly said: string[] = []
  readonly #options: CeptraOptions['node']
  readonly #partitionCount: number
  #ceptra: Ceptra | null = null

  static async start(
    t: ExecutionContext,
    options: Partial<CeptraOptions['node']> = {},
    partitionCount = 1,
  ): Promise<LocalNode> {
    const dataDir = await mkdtemp(path.join(diskTmpdir(), 'ceptra-local-'))
    const members = { n1: { listen: '127.0.0.1:0', clientListen: '127.0.0.1:0' } }
    const node = new LocalNode(
      { cluster: 'test', nodeId: 'n1', dataDir, members, ...options },
      partitionCount,
    )
    t.teardown(async () => {
      if (!t.passed) t.log(node.said.join('\n'))
      await node.close()
      await rm(dataDir, { recursive: true, force: true, maxRetries: 5 })
    })
    await node.open()
    return node
  }

  private constructor(options: CeptraOptions['node'], partitionCount: number) {
    this.#partitionCount = partitionCount
    this.#options = options
  }

  get services(): Services {
    if (this.#ceptra === null) throw new Error('the node is closed')
    return this.#ceptra.services
  }

  get client(): CeptraClient {
    return new CeptraClient([this.services.url])
  }

  async open(): Promise<void> {
    const systemLog = new SystemLog((line) => this.said.push(line))
    this.#ceptra = await Ceptra.open({
      node: this.#options,
      partitionCount: this.#partitionCount,
      adminBind: '127.0.0.1:0',
      feeds: null,
      systemLog,
    })
    await this.#ceptra.started()
    await until(() => this.client.get('/readyz'))
  }

  async close(): Promise<void> {
    await this.#ceptra?.close()
    this.#ceptra = null
  }
}
