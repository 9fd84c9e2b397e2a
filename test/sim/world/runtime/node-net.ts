/** `node:net` in memory. No real socket is opened while a world runs. */
import { EventEmitter } from 'node:events'
import fs from 'node:fs'
import net from 'node:net'
import { Duplex } from 'node:stream'

import type { SimulatedProcess } from './process.js'
import { replace } from './replace.js'
import { systemError } from './system-error.js'
import type { World } from './world.js'

interface Address {
  readonly port?: number
  readonly path?: string
}

type Packet = Buffer | 'end' | 'reset'

const host = '127.0.0.1'
const synRetryMs = 1_000
/** Node.js sends ten probes, one second apart. */
const keepAliveProbesMs = 10_000

export function installNetwork(): void {
  replace(net, 'createServer', (world, ...given: unknown[]) =>
    new Server(world).on('connection', given.at(-1) as (socket: Socket) => void),
  )
  replace(net, 'connect', (world, address: Address, onReady: () => void) => {
    const otherEnd = `to ${address.path ?? address.port}`
    const socket = new Socket(world.current, world.network.nextPort(), otherEnd).once(
      'connect',
      onReady,
    )
    socket.dial(address)
    return socket
  })
}

export class Server extends EventEmitter {
  readonly process: SimulatedProcess
  readonly #world: World
  #key: number | string = 0

  constructor(world: World) {
    super()
    this.#world = world
    this.process = world.current
  }

  listen(where: Address | number, ...rest: unknown[]): this {
    const { port = 0, path }: Address = typeof where === 'number' ? { port: where } : where
    const onListening = rest.at(-1)
    if (typeof onListening === 'function') this.once('listening', onListening as () => void)
    const { network } = this.#world
    if (!this.process.isAlive) return this
    this.#key = path ?? (port === 0 ? network.nextPort() : port)
    try {
      if (network.places.get(this.#key)?.server?.process.isAlive === true) {
        throw systemError('EADDRINUSE', 'listen', String(this.#key))
      }
      if (path !== undefined) fs.writeFileSync(path, '')
      network.places.set(this.#key, { machine: this.process.machine, server: this })
      process.nextTick(() => this.emit('listening'))
    } catch (error) {
      setImmediate(() => this.emit('error', error))
    }
    return this
  }

  /** Its port or socket file. */
  get place(): number | string {
    return this.#key
  }

  unref(): this {
    return this
  }

  address(): net.AddressInfo | string {
    const key = this.#key
    return typeof key === 'string' ? key : { address: host, family: 'IPv4', port: key }
  }

  close(onClosed?: () => void): this {
    const place = this.#world.network.places.get(this.#key)
    if (place?.server === this) {
      place.server = null
      if (typeof this.#key === 'string') removeSocketFile(this.#key)
    }
    setImmediate(() => {
      onClosed?.()
      this.emit('close')
    })
    return this
  }
}

function removeSocketFile(path: string): void {
  try {
    fs.rmSync(path)
  } catch {
    // libuv ignores this failure too.
  }
}

/** One end of a TCP connection: ordered, and reliable until it is reset. */
class Socket extends Duplex {
  readonly remoteAddress = host
  readonly remotePort: number
  readonly #process: SimulatedProcess
  readonly #world: World
  readonly #inFlight: Packet[] = []
  readonly #forgetExit: () => void
  readonly #release: () => void
  #peer: Socket | null = null
  #keepAliveMs: number | null = null
  /** When the last lost packet arrives, behind which the later ones wait. */
  #stalledUntilMs = 0

  constructor(process: SimulatedProcess, remotePort: number, otherEnd: string) {
    super({ allowHalfOpen: false })
    this.remotePort = remotePort
    this.#process = process
    this.#world = process.machine.world
    this.#release = process.hold(`connection ${otherEnd}`)
    this.#world.network.sockets.set(this.#reset, process.machine)
    this.#forgetExit = process.onExit(() => {
      this.#world.network.sockets.delete(this.#reset)
      // A machine without power says nothing.
      if (process.exit?.kind !== 'power-failure') this.#send('end')
      else if (this.#peer !== null) this.#peer.#probeInVain()
    })
  }

  dial(address: Address): void {
    const { network, scheduler } = this.#world
    const own = this.#process.machine
    const attempt = (): void => {
      if (this.destroyed) return
      const key = address.path ?? address.port ?? 0
      const { machine = own, server } = network.places.get(key) ?? {}
      const isFiltered = machine !== own && network.filteredPorts.has(key)
      const passes = network.passes(own, machine) && network.passes(machine, own) && !isFiltered
      if (!own.hasSockets) {
        this.destroy(systemError('EMFILE', 'connect', String(key)))
      } else if (!machine.isOn || !passes || network.drawLossMs(own, machine) > 0) {
        scheduler.after(synRetryMs, this.#process, attempt)
      } else if (server?.process.isAlive === true) {
        this.#establish(server)
      } else {
        this.destroy(
          systemError('ECONNREFUSED', 'connect', address.path ?? `${host}:${address.port}`),
        )
      }
    }
    this.cork()
    scheduler.after(2 * network.drawLatencyMs(), this.#process, attempt)
  }

  setNoDelay(): this {
    return this
  }

  setKeepAlive(isEnabled = false, idleMs = 0): this {
    this.#keepAliveMs = isEnabled ? idleMs : null
    return this
  }

  override _read(): void {
    // Packets are pushed as they arrive.
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this._writev([{ chunk }], done)
  }

  override _writev(chunks: readonly { chunk: Buffer }[], done: () => void): void {
    if (this.#process.isAlive) this.#send(Buffer.concat(chunks.map(({ chunk }) => chunk)))
    done()
  }

  override _final(done: () => void): void {
    if (this.#process.isAlive) this.#send('end')
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#release()
    if (this.#process.isAlive) {
      this.#send('end')
      this.#forgetExit()
      this.#world.network.sockets.delete(this.#reset)
    }
    // A real socket emits `close` in a later phase of the event loop.
    setImmediate(done, error)
  }

  #probeInVain(): void {
    if (this.#keepAliveMs === null) return
    this.#world.scheduler.after(this.#keepAliveMs + keepAliveProbesMs, this.#process, this.#reset)
  }

  readonly #reset = (): void => {
    if (this.#peer === null) return
    this.#inFlight.fill('reset')
    this.#world.scheduler.after(0, this.#process, () => this.#receive('reset'))
  }

  #establish(server: Server): void {
    const otherEnd = `from ${this.#process.machine.name} to ${server.place}`
    const accepted = new Socket(server.process, this.remotePort, otherEnd)
    accepted.#peer = this
    this.#peer = accepted
    this.#world.scheduler.after(0, server.process, () => {
      // Without a descriptor, libuv accepts a connection with its spare one, and closes it.
      if (server.process.machine.hasSockets) server.emit('connection', accepted)
      else accepted.destroy()
    })
    this.uncork()
    this.emit('connect')
  }

  #send(packet: Packet): void {
    const peer = this.#peer
    if (peer === null) return
    if (packet instanceof Buffer) {
      this.#world.record(packet)
      const { sent } = this.#process.machine
      sent.packets += 1
      sent.bytes += packet.length
    }
    if (peer.#process.isAlive) {
      const [from, to] = [this.#process.machine, peer.#process.machine]
      const { network, scheduler } = this.#world
      if (from !== to && packet instanceof Buffer && packet.length > from.packetBytesMax)
        this.#stalledUntilMs = Infinity
      const lossMs = network.drawLossMs(from, to)
      if (lossMs > 0)
        this.#stalledUntilMs = Math.max(this.#stalledUntilMs, scheduler.nowMs + lossMs)
      if (this.#stalledUntilMs === Infinity) return
      this.#inFlight.push(packet)
      this.#transmit(peer, Math.max(0, this.#stalledUntilMs - scheduler.nowMs))
    } else if (packet instanceof Buffer && peer.#process.machine.isOn) {
      peer.#send('reset')
    }
  }

  /** Each event delivers the oldest packet, so varying latencies do not reorder them. */
  #transmit(peer: Socket, delayMs = 0): void {
    const { network, scheduler } = this.#world
    scheduler.after(delayMs + network.drawLatencyMs(), peer.#process, () => {
      if (network.passes(this.#process.machine, peer.#process.machine)) {
        peer.#receive(this.#inFlight.shift()!)
      } else {
        network.whenHealed(() => this.#transmit(peer))
      }
    })
  }

  #receive(packet: Packet): void {
    if (this.destroyed) return
    if (packet === 'reset') this.destroy(systemError('ECONNRESET', 'read', ''))
    // As in Node.js, each chunk has memory of its own, which its reader may free.
    else this.push(packet === 'end' ? null : Buffer.from(new Uint8Array(packet).buffer))
  }
}
