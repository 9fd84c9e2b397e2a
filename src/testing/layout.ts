import { cpSync, rmSync } from 'node:fs'
import path from 'node:path'

import type { MemberAddresses } from '../node/node-options.js'

/** Where the processes of a cluster run. Nodes count from 0. */
export interface Hosts {
  /** Where a node listens, or where another one reaches it, `host:port`. */
  peerAddress(node: number, from: number): string
  /** Where clients reach a node, whatever is cut. */
  clientAddress(node: number): string
  /** The program that starts Node.js where the node lives, and what comes before its arguments. */
  launcher(node: number): { readonly program: string; readonly before: readonly string[] }
}

/** Where the nodes of a cluster listen and keep their data, whatever runs them. */
export class Layout {
  /** The directory that holds each node's data directory. */
  readonly directory: string
  /** The names of all nodes, running or not. */
  readonly names: readonly string[]
  readonly #hosts: Hosts

  constructor(directory: string, names: readonly string[], hosts: Hosts) {
    this.directory = directory
    this.names = names
    this.#hosts = hosts
  }

  /** The client address of every node, running or not, in the order of `names`. */
  get endpoints(): readonly string[] {
    return this.names.map((name) => this.endpoint(name))
  }

  /** Where a node listens for clients. */
  endpoint(name: string): string {
    return this.#hosts.clientAddress(this.names.indexOf(name))
  }

  /** Where a node listens for the others, or where another one reaches it. */
  listenOf(name: string, from = name): string {
    return this.#hosts.peerAddress(this.names.indexOf(name), this.names.indexOf(from))
  }

  /** The table of members that a node is given. */
  membersFor(name: string): Record<string, MemberAddresses> {
    return Object.fromEntries(
      this.names.map((peer) => [
        peer,
        { listen: this.listenOf(peer, name), clientListen: this.endpoint(peer) },
      ]),
    )
  }

  /** The path `directory/name`; the call does not create it. */
  dataDir(name: string): string {
    return path.join(this.directory, name)
  }

  /** Removes everything that a node has, or one partition of it. */
  wipe(name: string, partition = ''): void {
    rmSync(path.join(this.dataDir(name), partition), { recursive: true })
  }

  /** Copies the data directory of a node that does not run; what it returns puts the copy in its place. */
  keepCopy(name: string): () => void {
    const copy = `${this.dataDir(name)}.copy`
    // Node.js copies no sockets.
    const filter = (source: string): boolean => !source.endsWith('.sock')
    cpSync(this.dataDir(name), copy, { recursive: true, filter })
    return () => {
      this.wipe(name)
      cpSync(copy, this.dataDir(name), { recursive: true })
    }
  }
}
