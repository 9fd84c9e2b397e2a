import type { ClustorError } from '../../base/errors.js'
import type { NodeConfig } from '../../config/node-config.js'
import { systemTimers } from '../../os/timers.js'
import type { Credentials } from '../../security/credentials.js'
import type { ResourceUse } from '../../telemetry/resource-table.js'
import type { ClientService } from '../../transport/wire/client-service.js'
import { ClientConnections } from '../../transport/server/client-connections.js'
import { ClientServer } from '../../transport/server/client-server.js'
import type { DirectoryClaim } from './directory-claim.js'
import { listenLocally } from './local-listener.js'
import { groupOptions } from '../common/option-groups.js'

/** The ways by which clients reach a node: the network's, that of its own machine, and that of the members' forwarders. */
export class ClientListeners {
  readonly #servers: readonly ClientServer[]
  readonly #closing: AbortController
  /** Empty without a client port. */
  readonly address: string
  readonly forwarded: ClientConnections

  /** @throws ERR_IO when the address cannot be had. */
  static async open(
    { config, claim }: { readonly config: NodeConfig; readonly claim: DirectoryClaim },
    service: ClientService,
    credentials: Credentials | undefined,
    onProblem: (error: ClustorError) => void,
  ): Promise<ClientListeners> {
    const { clientListen, dataDir, tls, options } = config
    const closing = new AbortController()
    // A connection that the node's own end cuts is not a problem.
    const report = (error: ClustorError): void => {
      if (!closing.signal.aborted) onProblem(error)
    }
    const common = { options: groupOptions(options, 'transport'), onProblem: report }
    const listen = clientListen
    const server =
      listen === '' ? null : await ClientServer.listen({ ...common, listen, service, credentials })
    // By these files its owner reaches the other nodes, too.
    const status = (): unknown => ({ ...(service.status() as object), tls })
    const local = await listenLocally({
      ...common,
      dataDir,
      claim,
      service: { ...service, status },
    })
    const servers = [server, local].filter((each) => each !== null)
    const forwarded = new ClientConnections({
      service,
      options,
      timers: systemTimers,
      onProblem: report,
    })
    return new ClientListeners(server?.address ?? '', servers, forwarded, closing)
  }

  private constructor(
    address: string,
    servers: readonly ClientServer[],
    forwarded: ClientConnections,
    closing: AbortController,
  ) {
    this.forwarded = forwarded
    this.#closing = closing
    this.address = address
    this.#servers = servers
  }

  /** Each listener has its own limits. */
  resources({ clientConnectionsMax, subscriptionsMax }: NodeConfig['options']): ResourceUse[] {
    return [...this.#servers, this.forwarded].flatMap((server) => [
      { resource: 'connections', used: server.connectionCount, limit: clientConnectionsMax },
      { resource: 'subscriptions', used: server.subscriptionCount, limit: subscriptionsMax },
    ])
  }

  async close(): Promise<void> {
    this.#closing.abort()
    this.forwarded.close()
    await Promise.all(this.#servers.map((server) => server.close()))
  }
}
