import { CaxtonError } from '../base/errors.js'
import type { Host } from '../host/host.js'
import { ownBundle } from '../observe/bundle.js'
import { installRenewal, requestRenewal } from 'clustor/security'
import type { Credentials } from 'clustor/security'
import { hostsOf } from '../config/credentials.js'
import { receiveOrder } from './emergency-orders.js'
import { ownState } from './partition.js'
import { ownPerformance } from './performance.js'
import { ownQueues } from './queues.js'
import { ownDigest } from './verify.js'

/** What a node can be asked by the others, under one name each. */
export function addReports(host: Host): void {
  const { reports } = host
  reports.add('state', () => ownState(host))
  reports.add('performance', () => ownPerformance(host))
  reports.add('digest', (query) => ownDigest(host, query))
  reports.add('queues', () => ownQueues(host))
  reports.add('slow', () => ownLatencies(host))
  reports.add('resources', () => ({ ...host.resources.read(), agents: host.agentsHere().length }))
  reports.add('emergency-stop', async (query) => ({
    stopped: host.agentsHere().length,
    ...(await receiveOrder(host, { stopped: true }, query)),
  }))
  reports.add('emergency-resume', async (query) => ({
    agents: host.agentsHere().length,
    ...(await receiveOrder(host, { stopped: false }, query)),
  }))
  reports.add('emergency-order', () => host.emergency.order)
  reports.add('responses', ({ last_ms: lastMs }) => host.responses.within(Number(lastMs)))
  reports.add('replay-outbox', () => host.outbox.replay())
  reports.add('logs', ({ agent = '' }) => host.logs.of(agent))
  reports.add('bundle', () => ownBundle(host))
  reports.add('profile', async ({ agent = '', duration_ms: duration = '0' }) => {
    const app = host.machine.residents.get(agent)?.agent.app ?? agent
    const samples = await host.pool.profile(app, Number(duration))
    const profile = samples === null ? null : (JSON.parse(samples) as unknown)
    return { profile, latency: host.measures.of(agent) }
  })
  reports.add('certificate', () => ({
    expires_at: host.credentials?.expiresAtMs ?? null,
    warning_ms: host.config.values['node.rotation.renewal_threshold'],
  }))
  reports.add('certificate-request', async () => {
    const request = await requestRenewal(credentialsOf(host), host.id)
    const { values } = host.config
    return { request, cluster: values['coordination.cluster.name'], hosts: hostsOf(values) }
  })
  reports.add('certificate-install', async ({ certificate = '' }) => {
    await installRenewal(credentialsOf(host), certificate)
    return { installed: true }
  })
  reports.add('collect', ({ aggressive }) => collectGarbage(host, aggressive !== undefined))
}

function credentialsOf({ credentials, id }: Host): Credentials {
  if (credentials !== null) return credentials
  throw new CaxtonError('ERR_NO_CERTIFICATE', 409, `${id} runs without certificates`, {
    help: 'set security.cluster.mtls.enabled and ca_cert in its configuration',
  })
}

function ownLatencies(host: Host): unknown[] {
  return host.machine.agents().flatMap(({ name: agent }) => {
    const latency = host.measures.of(agent)
    return latency === null ? [] : [{ agent, ...latency }]
  })
}

/** Lets go of what agents hold beyond their state: sandboxes are made again when they are needed. */
async function collectGarbage(host: Host, aggressive: boolean): Promise<unknown> {
  const before = host.resources.read().memoryBytes
  if (aggressive) await host.pool.endAll()
  const { setFlagsFromString } = await import('node:v8')
  const { runInNewContext } = await import('node:vm')
  setFlagsFromString('--expose-gc')
  ;(runInNewContext('gc') as () => void)()
  host.delivery.loops.wakeAll()
  const after = host.resources.read().memoryBytes
  return { before, after, freed: Math.max(0, before - after) }
}
