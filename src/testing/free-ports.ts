/** Ports for nodes that are stopped and started again.
 *
 *  A port from `listen(0)` will not do: while its node is down, the system may give it to an outgoing connection or to another test.
 *  So ports come from below the ephemeral range, in blocks, and a thread claims a block by listening on its first port. */
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'
import type { Server } from 'node:net'

import { ClustorError } from '../base/errors.js'

const firstPort = 10_000
const blockPorts = 250
const blockCount = 64
/** A long campaign gives its oldest block back. */
const claimsMax = 4

const claims: Server[] = []
let block = { next: 0, end: 0 }
let lastDraw: Promise<unknown> = Promise.resolve()

/** Unused loopback ports that no other caller on this machine is given. */
export async function freePorts(count: number): Promise<number[]> {
  return Promise.all(Array.from({ length: count }, () => freePortRange(1)))
}

/** The first of up to 249 such ports in a row. */
export function freePortRange(length: number): Promise<number> {
  const drawn = lastDraw.then(() => draw(length))
  lastDraw = drawn.catch(() => undefined)
  return drawn
}

async function draw(length: number): Promise<number> {
  if (!(length >= 1 && length < blockPorts)) {
    const message = `a range has 1 to ${blockPorts - 1} ports, not ${length}`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  for (;;) {
    if (block.next + length > block.end) await claimBlock()
    const ports = Array.from({ length }, () => block.next++)
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return block.next - length
  }
}

async function claimBlock(): Promise<void> {
  const start = randomInt(blockCount)
  for (let at = start; at < start + blockCount; at++) {
    const port = firstPort + (at % blockCount) * blockPorts
    const claim = await listenOn(port)
    if (claim === null) continue
    if (claims.push(claim.unref()) > claimsMax) claims.shift()?.close()
    block = { next: port + 1, end: port + blockPorts }
    return
  }
  const message = `all ports for tests, from ${firstPort} on, are claimed; run fewer tests at once`
  throw new ClustorError('ERR_BUSY', message)
}

async function isFree(port: number): Promise<boolean> {
  const server = await listenOn(port)
  if (server !== null) await once(server.close(), 'close')
  return server !== null
}

function listenOn(port: number): Promise<Server | null> {
  const server = createServer((socket) => socket.destroy()).listen(port, '127.0.0.1')
  return once(server, 'listening').then(
    () => server,
    () => null,
  )
}
