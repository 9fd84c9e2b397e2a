import { ClustorError } from '../../base/errors.js'
import { probePorts } from '../../toolkit/probe-ports.js'
import type { NodeAddresses } from './dev-cluster.js'

const host = '127.0.0.1'
const firstNodePort = 26_021
/** The ports for nodes, clients and admin listeners begin this far apart. */
const portsPerKind = 10

/** Addresses for a local cluster: the well-known ports when all are free, so that commands need no `--endpoints`. */
export async function wellKnownOrFreeAddresses(count: number): Promise<NodeAddresses[]> {
  return addressesFrom(firstNodePort, count).catch(() => freeAddresses(count))
}

/** Addresses in the pattern of the well-known ones, from another port on.
 *  @throws ERR_INVALID_ARGUMENT if the pattern does not fit; the system's error if a port is taken. */
export async function addressesFrom(firstPort: number, count: number): Promise<NodeAddresses[]> {
  const ports = Array.from({ length: count }, (_, position) =>
    [0, 1, 2].map((kind) => firstPort + kind * portsPerKind + position),
  ).flat()
  if (count > portsPerKind || ports.some((port) => port > 65_535)) {
    const message = `--port takes at most ${portsPerKind} nodes, whose ports must stay below 65536`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  return toAddresses(count, await probePorts(ports))
}

/** Addresses that nobody listens on at the moment. */
export async function freeAddresses(count: number): Promise<NodeAddresses[]> {
  return toAddresses(count, await freePorts(3 * count))
}

/** Ports of loopback that nobody listens on at the moment, all different. */
export async function freePorts(count: number): Promise<number[]> {
  return probePorts(Array.from({ length: count }, () => 0))
}

function toAddresses(count: number, ports: readonly number[]): NodeAddresses[] {
  return Array.from({ length: count }, (_, position) => ({
    name: `n${position + 1}`,
    listen: `${host}:${ports[3 * position]}`,
    clientListen: `${host}:${ports[3 * position + 1]}`,
    adminListen: `${host}:${ports[3 * position + 2]}`,
  }))
}
