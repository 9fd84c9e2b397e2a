/** `npm run bench:tls -- [--clients 256] [--rounds 5] [--seconds 4] [--directory DIR]`: what certificates on every connection cost. Two clusters
 *  of three processes stand beside each other, one plain, one with mutual TLS, and are loaded in turn: each ratio is one of neighbours. */
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { freeAddresses } from '../../src/cli/dev/free-ports.js'
import { createAuthority, filesIn, issueCertificate } from '../../src/security.js'
import type { TlsSettings } from '../../src/security.js'
import { ClustorSystem } from '../cluster/clustor.js'
import { median } from '../cluster/statistics.js'
import type { LoadSample } from '../cluster/systems.js'

const { values: flags } = parseArgs({
  options: {
    clients: { type: 'string', default: '256' },
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '4' },
    directory: { type: 'string', default: 'build' },
  },
})
const [clients, rounds, seconds] = [flags.clients, flags.rounds, flags.seconds].map(Number) as [
  number,
  number,
  number,
]
/** One name for all nodes, as a service mesh gives it. */
const node = 'spiffe://mesh/node/any'
const signal = AbortSignal.timeout(10 * 60_000)

async function certificates(directory: string): Promise<TlsSettings> {
  const authority = join(directory, 'ca')
  await createAuthority(authority, { cluster: 'mesh', days: 1 })
  const identity = { cluster: 'mesh', kind: 'node', name: 'any', tenant: null } as const
  const request = { identity, hosts: [], validMs: 3_600_000 }
  const issued = await issueCertificate(authority, join(directory, 'identity'), request)
  return { ...filesIn(issued.directory), nodes: [node] }
}

async function start(directory: string, name: string, identity?: TlsSettings) {
  const secure = [`--identity=${join(directory, 'identity')}`, `--tls-nodes=${node}`]
  const plan = {
    directory: join(directory, name),
    addresses: await freeAddresses(3),
    nodeFlags: ['--durability=group', ...(identity === undefined ? [] : secure)],
    connections: 8,
  }
  return ClustorSystem.start(identity === undefined ? plan : { ...plan, identity }, signal)
}

const show = (name: string, { operationsPerSecond, p50Us, p99Us, serverCpuUs }: LoadSample) =>
  `${name.padEnd(6)} ${Math.round(operationsPerSecond)} puts/s, p50 ${(p50Us / 1e3).toFixed(1)} ms, p99 ${(p99Us / 1e3).toFixed(1)} ms, ${serverCpuUs.toFixed(0)} µs of processor each`

await mkdir(flags.directory, { recursive: true })
const directory = await mkdtemp(join(flags.directory, 'bench-tls-'))
try {
  const plain = await start(directory, 'plain')
  const secure = await start(directory, 'tls', await certificates(directory))
  const shape = { clients, seconds, payloadBytes: 256 }
  const ratios: number[] = []
  for (let round = 0; round < rounds; round++) {
    // Whoever is first in one round is second in the next.
    const order = round % 2 === 0 ? [plain, secure] : [secure, plain]
    const samples = new Map<ClustorSystem, LoadSample>()
    for (const system of order) samples.set(system, await system.load(shape, signal))
    const [without, having] = [samples.get(plain), samples.get(secure)] as [LoadSample, LoadSample]
    ratios.push(having.operationsPerSecond / without.operationsPerSecond)
    process.stdout.write(`${show('plain', without)}\n${show('tls', having)}\n`)
  }
  const share = (100 * median(ratios)).toFixed(0)
  process.stdout.write(`${clients} clients: with certificates ${share} % of the writes\n`)
  await Promise.all([plain.stop(), secure.stop()])
} finally {
  await rm(directory, { recursive: true, force: true })
}
