import type { Duplex } from 'node:stream'

import { ClustorError } from '../../base/errors.js'
import type { NodeConfig } from '../../config/node-config.js'
import { systemTimers } from '../../os/timers.js'
import type { Admitted } from '../../security/admission.js'
import type { Credentials } from '../../security/credentials.js'
import { admitSelf, trusted } from '../../transport/admit.js'
import { MemorySocket } from '../../transport/memory-socket.js'
import type { ClientConnections } from '../../transport/server/client-connections.js'
import { FramedSocket } from '../../transport/wire/framed-socket.js'

interface ForwardedPorts {
  readonly config: Pick<NodeConfig, 'clientListen'>
  readonly credentials: Credentials | undefined
}

/** Serves the forwarders of the members, with the checks of the client port: those of the peers at the peer port, and this node's
 *  own in memory. */
export class ForwardedRequests {
  readonly #ports: ForwardedPorts
  readonly #served: () => ClientConnections | null

  /** @param served null until the node serves clients. */
  constructor(ports: ForwardedPorts, served: () => ClientConnections | null) {
    this.#served = served
    this.#ports = ports
  }

  /** @throws why the peer is refused. */
  welcomePeer(socket: FramedSocket, hello: Buffer, caller: Admitted): void {
    this.#connections.welcome(socket, hello, caller)
  }

  /** @returns the client's end of a new connection. */
  connectToSelf(): Duplex {
    const { credentials, config } = this.#ports
    const [near, far] = MemorySocket.pair()
    const socket = new FramedSocket(far, systemTimers, {
      onBody: (hello) => {
        const connections = this.#connections
        if (credentials !== undefined && config.clientListen !== '')
          connections.welcome(socket, hello, admitSelf(far, socket, credentials, systemTimers))
        // Without a client port the program has the rights of the local socket. Its sessions must still move between the nodes.
        else connections.welcome(socket, hello, trusted, credentials?.ownName())
      },
      onClose: (error) => {
        if (error.code !== 'ERR_UNAVAILABLE') this.#served()?.ended(socket, error)
      },
    })
    return near
  }

  get #connections(): ClientConnections {
    const connections = this.#served()
    if (connections !== null) return connections
    throw new ClustorError('ERR_UNAVAILABLE', 'the node is starting, and serves no requests yet')
  }
}
