import net from 'node:net'

/** A link that can be cut: it carries connections to an address, and counts what comes back. */
export class Link {
  receivedBytes = 0
  readonly #server: net.Server
  readonly #sockets = new Set<net.Socket>()

  private constructor(target: string, onBytes: () => void) {
    const [host, port] = target.split(':')
    this.#server = net.createServer({ noDelay: true }, (near) => {
      const far = net.connect({ host, port: Number(port), noDelay: true })
      far.on('data', (chunk: Buffer) => {
        this.receivedBytes += chunk.length
        onBytes()
      })
      near.pipe(far).pipe(near)
      for (const socket of [near, far]) {
        this.#sockets.add(socket)
        socket.on('error', () => undefined)
        socket.on('close', () => {
          this.#sockets.delete(socket)
          near.destroy()
          far.destroy()
        })
      }
    })
  }

  /** @param onBytes called whenever something has come back. @returns the link, and the address at which it begins. */
  static async to(target: string, onBytes: () => void): Promise<{ link: Link; address: string }> {
    const link = new Link(target, onBytes)
    await new Promise<void>((resolve) => link.#server.listen(0, '127.0.0.1', resolve))
    const { port } = link.#server.address() as net.AddressInfo
    return { link, address: `127.0.0.1:${port}` }
  }

  /** Every connection breaks; new ones work. */
  cut(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  close(): void {
    this.#server.close()
    this.cut()
  }
}
