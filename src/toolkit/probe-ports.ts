import { once } from 'node:events'
import type { AddressInfo, Server } from 'node:net'
import { createServer } from 'node:net'

/** Listens on all of these loopback ports at once, so that they differ, and releases them. 0 stands for any free port.
 *  @returns the ports. @throws EADDRINUSE when one is taken. */
export async function probePorts(wanted: readonly number[]): Promise<number[]> {
  const servers: Server[] = []
  try {
    for (const port of wanted) {
      const server = createServer()
      servers.push(server)
      server.listen({ port, host: '127.0.0.1', exclusive: true })
      await once(server, 'listening')
    }
    return servers.map((server) => (server.address() as AddressInfo).port)
  } finally {
    await Promise.all(servers.map(closed))
  }
}

async function closed(server: Server): Promise<void> {
  if (!server.listening) return
  server.close()
  await once(server, 'close')
}
