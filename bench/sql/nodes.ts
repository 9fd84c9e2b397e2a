/** The three node processes of `clustor bench sql`. */
import { fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { ClustorError } from '../../src/client.js'
import { freePortRange } from '../../src/testing.js'
import { killChildren } from '../cluster/processes.js'
import { shareOf } from './applications.js'
import type { ShopOrder, ShopResult } from './applications.js'
import type { BankName } from './bank.js'
import type { Reading } from './member.js'

const names = ['n1', 'n2', 'n3']

export class BankNodes {
  readonly endpoints: readonly string[]
  /** The command-line arguments of each node. */
  readonly #arguments: readonly string[][]
  #children: ChildProcess[] = []
  /** Rejects when one of the children exits. */
  #ended = new Promise<never>(() => undefined)

  /** @param key in hexadecimal; empty for nodes without keys. */
  static async prepare(bank: BankName, key: string, directory: string): Promise<BankNodes> {
    const port = await freePortRange(2 * names.length)
    const address = (offset: number): string => `127.0.0.1:${port + offset}`
    const members = Object.fromEntries(
      names.map((node, at) => [
        node,
        { listen: address(2 * at), clientListen: address(2 * at + 1) },
      ]),
    )
    const argumentsOf = (nodeId: string): string[] => {
      const options = { cluster: 'bench', nodeId, dataDir: path.join(directory, nodeId), members }
      return [bank, JSON.stringify(options), key]
    }
    const endpoints = Object.values(members).map(({ clientListen }) => clientListen)
    return new BankNodes(endpoints, names.map(argumentsOf))
  }

  private constructor(endpoints: readonly string[], nodeArguments: readonly string[][]) {
    this.endpoints = endpoints
    this.#arguments = nodeArguments
  }

  /** Resolves when every node serves its partition. */
  async start(program = 'member.js'): Promise<void> {
    const children = this.#arguments.map((words) => fork(new URL(program, import.meta.url), words))
    this.#children = children
    this.#ended = Promise.race(children.map((child) => once(child, 'exit'))).then(() => {
      throw new ClustorError(
        'ERR_UNAVAILABLE',
        'a node of the benchmark has exited; its output says why',
      )
    })
    await this.#nextMessages()
  }

  read(): Promise<Reading[]> {
    for (const child of this.#children) if (child.connected) child.send('read')
    return this.#nextMessages()
  }

  /** Of all nodes so far; NaN where the system does not tell. */
  countWriteCalls(): number {
    const countOf = ({ pid }: ChildProcess): number =>
      Number(/^syscw: (\d+)/m.exec(readFileSync(`/proc/${String(pid)}/io`, 'utf8'))?.[1])
    try {
      return this.#children.reduce((sum, child) => sum + countOf(child), 0)
    } catch {
      return NaN
    }
  }

  /** How often the event loop of each node has slept so far; NaN where the system does not tell. */
  countWaits(): number[] {
    return this.#children.map(({ pid }) => {
      try {
        const status = readFileSync(`/proc/${String(pid)}/status`, 'utf8')
        return Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(status)?.[1])
      } catch {
        return NaN
      }
    })
  }

  /** A lone client runs on a follower, as it does two times out of three. */
  runShop(order: ShopOrder): Promise<ShopResult[]> {
    return this.ask((position) => shareOf(order, position))
  }

  /** Sends each node an order. The leader has the last position. */
  async ask<Reply>(orderAt: (position: number) => object): Promise<Reply[]> {
    const leader = (await this.read()).findIndex(({ leads }) => leads)
    for (const [at, child] of this.#children.entries())
      child.send(orderAt((at + 2 - leader) % names.length))
    return this.#nextMessages()
  }

  kill(): Promise<void> {
    return killChildren(this.#children)
  }

  #nextMessages<Message>(): Promise<Message[]> {
    const nextOf = async (child: ChildProcess): Promise<Message> =>
      (await Promise.race([once(child, 'message'), this.#ended]))[0] as Message
    return Promise.all(this.#children.map(nextOf))
  }
}
