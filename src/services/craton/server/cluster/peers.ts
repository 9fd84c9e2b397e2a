import { HttpClient } from 'clustor/service'
import type { HttpRequest, HttpResponse } from 'clustor/service'
import type { Config } from '../config/config.js'
import { credentialsOf } from '../config/credentials.js'
import type { Member } from './members.js'

/** Calls the APIs of the other nodes, as this node. */
export class Peers {
  readonly #transport: HttpClient
  readonly #scheme: 'http' | 'https'

  constructor(config: Config) {
    const credentials = credentialsOf(config)
    this.#scheme = credentials === undefined ? 'http' : 'https'
    this.#transport = new HttpClient(() => credentials?.dialOptions())
  }

  /** Shows others that this is a node; known once the cluster's signing key is. */
  token: string | null = null

  /** @throws what the connection says. */
  call({ apiAddress }: Member, path: string, call: HttpRequest): Promise<HttpResponse> {
    const headers = this.token === null ? {} : { authorization: `Node ${this.token}` }
    const url = `${this.#scheme}://${apiAddress}${path}`
    return this.#transport.request(url, { ...call, headers: { ...headers, ...call.headers } })
  }

  close(): void {
    this.#transport.close()
  }
}
