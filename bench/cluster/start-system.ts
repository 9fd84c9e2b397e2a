import { join } from 'node:path'
import { missingAdminPackage } from '../../src/admin.js'
import { freeAddresses, freePorts } from '../../src/cli/dev/free-ports.js'
import type { NodeAddresses } from '../../src/cli/dev/dev-cluster.js'
import type { Options } from '../../src/config/options.js'
import { createAuthority, filesIn, issueCertificate } from '../../src/security.js'
import { ClustorSystem } from './clustor.js'
import type { HostSettings } from './embedded-member.js'
import { EmbeddedSystem } from './embedded.js'
import { EtcdSystem } from './etcd.js'
import type { LoadedSystem } from './systems.js'

/** What `--against` compares with. `plain` is clustor without TLS and without encryption at rest, and `inline` is clustor with that
 *  ledger mode, which syncs once for each write, as etcd does. */
export const baselineNames = ['etcd', 'plain', 'inline'] as const

/** The measured system, or one of `baselineNames`. */
export type SystemName = 'clustor' | (typeof baselineNames)[number]

/** Where the benchmark's nodes may differ from a node's defaults. */
export interface NodeSettings extends Pick<Options, 'durability' | 'ledger'> {
  /** Encrypts the logs; null: no encryption at rest. */
  readonly keysFile: string | null
  /** Mutual TLS between the nodes, and between clients and nodes. */
  readonly tls: boolean
}

/** One system to start. */
export interface SystemPlan {
  readonly name: SystemName
  /** Whether the load runs inside the leader's process. */
  readonly embedded: boolean
  readonly directory: string
  readonly node: NodeSettings
  readonly host: HostSettings
  readonly connections: number
  readonly keyCount: number
}

const variants = {
  clustor: {},
  plain: { keysFile: null, tls: false },
  inline: { ledger: 'inline' },
} as const satisfies Record<string, Partial<NodeSettings>>

/** All nodes and the load generator share one certificate with this name, as in a service mesh. */
const sharedName = 'spiffe://mesh/node/any'

/** Starts three server processes. */
export async function startSystem(plan: SystemPlan, signal: AbortSignal): Promise<LoadedSystem> {
  const { name, directory, host, connections, keyCount } = plan
  if (name === 'etcd') return EtcdSystem.start(directory, await freePorts(6), signal)
  const node = { ...plan.node, ...variants[name] }
  const identity = node.tls ? await issueIdentity(directory) : null
  const tls = identity === null ? null : { ...filesIn(identity), nodes: [sharedName] }
  const common = { name, directory, addresses: await nodeAddresses() }
  if (plan.embedded) {
    const { durability, ledger, keysFile } = node
    const security = {
      ...(keysFile === null ? {} : { keysFile }),
      ...(tls === null ? {} : { tls }),
    }
    const options = { durability, ledger, ...security }
    return EmbeddedSystem.start({ ...common, options, host }, signal)
  }
  const tlsFlags = identity === null ? [] : [`--identity=${identity}`, `--tls-nodes=${sharedName}`]
  const nodeFlags = [...flagsOf(node), ...tlsFlags]
  const client = { connections, keyCount, ...(tls === null ? {} : { identity: tls }) }
  return ClustorSystem.start({ ...common, nodeFlags, ...client }, signal)
}

/** The flags of `clustor start` for these settings, except those of TLS. */
export function flagsOf({ durability, ledger, keysFile }: NodeSettings): string[] {
  const keys = keysFile === null ? [] : [`--keys-file=${keysFile}`]
  return [`--durability=${durability}`, `--ledger=${ledger}`, ...keys]
}

/** Like `clustor start`, a node has an admin listener, and with it metrics, if the optional packages are installed. */
async function nodeAddresses(): Promise<NodeAddresses[]> {
  const addresses = await freeAddresses(3)
  if ((await missingAdminPackage()) === null) return addresses
  return addresses.map((each) => ({ ...each, adminListen: null }))
}

/** @returns the directory of a throwaway certificate. */
async function issueIdentity(directory: string): Promise<string> {
  const authority = join(directory, 'ca')
  await createAuthority(authority, { cluster: 'mesh', days: 2 })
  const identity = { cluster: 'mesh', kind: 'node', name: 'any', tenant: null } as const
  const request = { identity, hosts: [], validMs: 86_400_000 }
  return (await issueCertificate(authority, join(directory, 'identity'), request)).directory
}
