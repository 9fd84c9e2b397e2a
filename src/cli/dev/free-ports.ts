import { probePorts } from '../../service/probe-ports.js'
import type { NodeAddresses } from './local-cluster.js'

const host = '127.0.0.1'
const firstNodePort = 26_021
const firstClientPort = 26_031
const firstAdminPort = 26_041

/** Addresses for a local cluster: the well-known ports when all are free, so that commands need no `--endpoints`. */
export async function wellKnownOrFreeAddresses(count: number): Promise<NodeAddresses[]> {
  const wellKnown = Array.from({ length: count }, (_, position) => [
    firstNodePort + position,
    firstClientPort + position,
    firstAdminPort + position,
  ]).flat()
  const ports = count <= 10 ? await probePorts(wellKnown).catch(() => null) : null
  return ports === null ? freeAddresses(count) : toAddresses(count, ports)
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
