import { existsSync } from 'node:fs'
import { mkdir, readFile } from 'node:fs/promises'
import path from 'node:path'
import { createSigningRequest, Credentials, signRequest } from 'clustor/security'
import type { IdentityKind, KeyedCertificate, TlsSettings } from 'clustor/security'
import { replaceFile } from 'clustor/service'
import { CaxtonError } from '../base/errors.js'
import type { Settings } from './settings.js'

const validMs = 365 * 24 * 60 * 60 * 1_000
const opened = new WeakMap<Settings, Promise<Credentials>>()

/** Whom a certificate is for. */
export interface Holder {
  readonly cluster: string
  readonly node: string
  readonly hosts: readonly string[]
  readonly role?: IdentityKind
}

/** The node's certificates; null when the configuration wants none. All callers share one instance, which keeps the cluster's
 *  revocations while the node stands by. A node without a certificate issues its own if `ca.key` is next to the CA certificate. */
export async function openCredentials(settings: Settings): Promise<Credentials | null> {
  if (!settings['security.cluster.mtls.enabled']) return null
  const credentials = opened.get(settings) ?? open(settings)
  opened.set(settings, credentials)
  // The cache keeps its own reference, so the files are still watched after a caller has closed.
  return (await credentials).retain()
}

/** Issues a certificate for one year, named `spiffe://CLUSTER/ROLE/NAME`. */
export function issue(
  authority: KeyedCertificate,
  request: string,
  { cluster, node: name, hosts, role: kind = 'node' }: Holder,
): Promise<string> {
  return signRequest(authority, request, {
    identity: { cluster, kind, name, tenant: null },
    hosts: [...new Set([name, 'localhost', '127.0.0.1', ...hosts])],
    validMs,
  })
}

async function open(settings: Settings): Promise<Credentials> {
  const caFile = settings['security.cluster.mtls.ca_cert']
  if (caFile === null) throw missing('security.cluster.mtls.ca_cert is not set')
  const folder = path.join(path.resolve(settings['node.data_dir']), 'identity')
  const certFile = settings['security.cluster.mtls.node_cert'] ?? path.join(folder, 'node.crt')
  const keyFile = settings['security.cluster.mtls.node_key'] ?? path.join(folder, 'node.key')
  const files = { caFile, certFile, keyFile }
  if (!existsSync(certFile)) await issueOwn(settings, files)
  return Credentials.open(files, settings['coordination.cluster.name'], ({ code, message }) => {
    console.error(`${code}: ${message}`)
  })
}

async function issueOwn(settings: Settings, files: TlsSettings): Promise<void> {
  const caKey = path.join(path.dirname(files.caFile), 'ca.key')
  const signing = await readFile(caKey, 'utf8').catch(() => {
    throw missing(`there is no certificate ${files.certFile}, and no ${caKey} to make one with`)
  })
  const node = settings['node.id']
  const authority = { certificate: await readFile(files.caFile, 'utf8'), key: signing }
  const { request, key } = await createSigningRequest(node)
  const cluster = settings['coordination.cluster.name']
  const certificate = await issue(authority, request, { cluster, node, hosts: hostsOf(settings) })
  await mkdir(path.dirname(files.certFile), { recursive: true })
  await replaceFile(files.keyFile, key)
  await replaceFile(files.certFile, certificate, 0o644)
}

/** The names by which others call this node. */
export function hostsOf(settings: Settings): string[] {
  const addresses = [
    settings['coordination.cluster.advertise_addr'],
    settings['coordination.cluster.bind_addr'],
    settings['api.listen'],
  ]
  const hosts = addresses.flatMap((address) => address?.replace(/:\d+$/, '') ?? [])
  return [...new Set(hosts)].filter((host) => host !== '0.0.0.0')
}

const missing = (message: string): CaxtonError =>
  new CaxtonError('ERR_NO_CERTIFICATE', 500, message, {
    help: 'make one with `caxton security gen-cert`, and name it in the configuration',
  })
