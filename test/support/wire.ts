import net from 'node:net'

/** A way to a node that can freeze, as the node would: connections stand, and nothing comes back. */
export class Wire {
  readonly #server: net.Server
  /** Each socket, and the one that gets its bytes. */
  readonly #sockets = new Map<net.Socket, net.Socket>()

  static async open(address: string): Promise<Wire> {
    const wire = new Wire(Number(address.split(':').at(-1)))
    await new Promise<void>((resolve) => wire.#server.listen(0, '127.0.0.1', resolve))
    return wire
  }

  private constructor(port: number) {
    this.#server = net.createServer((near) => {
      const far = net.connect(port, '127.0.0.1')
      this.#sockets.set(near, far).set(far, near)
      for (const socket of [near, far]) socket.on('error', () => socket.destroy())
      near.pipe(far).pipe(near)
    })
  }

  get address(): string {
    return `127.0.0.1:${(this.#server.address() as net.AddressInfo).port}`
  }

  freeze(): void {
    for (const socket of this.#sockets.keys()) socket.unpipe().pause()
  }

  thaw(): void {
    for (const [from, to] of this.#sockets) if (from.readableFlowing === false) from.pipe(to)
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets.keys()) socket.destroy()
    await new Promise((resolve) => this.#server.close(resolve))
  }
}
