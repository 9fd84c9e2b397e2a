import type { ChildProcess } from 'node:child_process'
import { setTimeout as delay } from 'node:timers/promises'
import { ClustorError } from '../base/errors.js'
import { keysOf, warnUnknown } from '../options/check.js'
import { HttpClient } from './http-client.js'
import { hasExited, spawnNode, stopNode } from './node-process.js'

/** One node of a local cluster. */
export interface LocalNode {
  /** Unique within the cluster. */
  readonly name: string
  /** The script and its arguments. The process must exit when its standard input closes. */
  readonly args: readonly string[]
  /** An HTTP URL that answers with 200 once the node is ready. Without it, `ready` does not wait for the node. */
  readonly readyUrl?: string
}

/** How the processes of a local cluster are started and observed. */
export interface LocalClusterOptions<Node extends LocalNode = LocalNode> {
  /** The nodes, with any further fields that the program needs. */
  readonly nodes: readonly Node[]
  /** The environment of every node. Default: that of this process. */
  readonly env?: NodeJS.ProcessEnv
  /** Gets each line of a node's standard error, until the node is told to stop. */
  readonly onLine: (name: string, line: string) => void
  /** Called after the last line of a node that exited without `kill` or `stopAll`. It may start the node again. */
  readonly onExit: (name: string, code: number | null, signal: NodeJS.Signals | null) => void
}

const pollMs = 50
const optionKeys = keysOf<LocalClusterOptions>({ nodes: 0, env: 0, onLine: 0, onExit: 0 })

/** Runs the nodes of a cluster as child processes. Each holds a pipe to this process, so that none outlives it. */
export class LocalCluster<Node extends LocalNode = LocalNode> {
  /** The nodes as they were given, whether they run or not. */
  readonly nodes: readonly Node[]
  readonly #options: LocalClusterOptions<Node>
  /** The latest process of each node. */
  readonly #children = new Map<string, ChildProcess>()
  /** The exit code or signal of each node whose latest process has closed its output. */
  readonly #endings = new Map<string, number | string | null>()
  readonly #stopped = new WeakSet<ChildProcess>()

  /** Starts no process. */
  constructor(options: LocalClusterOptions<Node>) {
    warnUnknown('LocalCluster', options, optionKeys)
    this.nodes = options.nodes
    this.#options = options
  }

  /** The node with this name. @throws ERR_INVALID_ARGUMENT if there is none. */
  node(name: string): Node {
    const node = this.nodes.find((candidate) => candidate.name === name)
    if (node !== undefined) return node
    throw new ClustorError('ERR_INVALID_ARGUMENT', `there is no node ${name}`)
  }

  /** The process id of a node; null if it does not run. */
  pidOf(name: string): number | null {
    const child = this.#children.get(name)
    return child === undefined || hasExited(child) ? null : (child.pid ?? null)
  }

  /** Starts every node that does not run. */
  startAll(): void {
    for (const { name } of this.nodes) this.start(name)
  }

  /** Starts a node, unless it runs and has not been told to stop. */
  start(name: string): void {
    const last = this.#children.get(name)
    if (last !== undefined && !hasExited(last) && !this.#stopped.has(last)) return
    const { env, onLine, onExit } = this.#options
    const forward = (line: string): void => {
      if (!this.#stopped.has(child)) onLine(name, line)
    }
    const child = spawnNode(this.node(name).args, forward, env)
    this.#children.set(name, child)
    this.#endings.delete(name)
    child.once('close', (code, signal) => {
      if (this.#children.get(name) !== child) return
      this.#endings.set(name, code ?? signal)
      if (!this.#stopped.has(child)) onExit(name, code, signal)
    })
  }

  /** Resolves when each node that was started has answered at its `readyUrl`. It has no timeout.
   *  @throws ERR_UNAVAILABLE when a node ends first, and `onExit` does not start it again. */
  async ready(): Promise<void> {
    const client = new HttpClient()
    await Promise.all(this.nodes.map((node) => this.#ready(node, client))).finally(() =>
      client.close(),
    )
  }

  /** Sends SIGKILL to a node at once, and resolves when it has exited: no handler runs, nothing is flushed. */
  kill(name: string): Promise<void> {
    return this.#stop(this.node(name), 'SIGKILL')
  }

  /** Closes the standard input of every node, and resolves when all have exited. After 5 s a node gets SIGKILL. */
  async stopAll(): Promise<void> {
    await Promise.all(this.nodes.map((node) => this.#stop(node, 'stdin')))
  }

  async #ready({ name, readyUrl }: Node, client: HttpClient): Promise<void> {
    if (readyUrl === undefined || !this.#children.has(name)) return
    while (!(await answers(client, readyUrl))) {
      await delay(pollMs)
      const ending = this.#endings.get(name)
      if (ending !== undefined)
        throw new ClustorError('ERR_UNAVAILABLE', `${name} ended with ${ending}`)
    }
  }

  async #stop({ name }: Node, how: 'stdin' | 'SIGKILL'): Promise<void> {
    const child = this.#children.get(name)
    if (child === undefined) return
    this.#stopped.add(child)
    await stopNode(child, how)
  }
}

async function answers(client: HttpClient, url: string): Promise<boolean> {
  try {
    const response = await client.request(url)
    await response.text()
    return response.status === 200
  } catch {
    // The node does not listen yet.
    return false
  }
}
