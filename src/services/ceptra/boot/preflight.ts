import { X509Certificate, createPrivateKey } from 'node:crypto'
import { constants } from 'node:fs'
import { access, mkdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { isIP } from 'node:net'
import path from 'node:path'
import { certificatesIn } from 'clustor/security'
import { bareHost, whyTaken } from '../address.js'
import { nodeOf, spiffeOf } from '../cluster/identity.js'
import { CeptraError, messageOf } from '../errors.js'
import type { Settings, VariableName } from './environment.js'
import { clientAddressOf } from './environment.js'

/** Who the node is, by its certificate. */
interface NodeName {
  readonly cluster: string
  readonly nodeId: string
}

/** Looks at files and directories before anything listens, so that an operator hears of a wrong one at once.
 *  @throws ERR_SETTING that names the variable, the path and what is wrong. */
export async function preflight(settings: Settings): Promise<NodeName> {
  const name = nameOf(settings, await checkIdentity(settings))
  await checkDirectory('CEPTRA_DATA_DIR', settings.dataDir)
  await checkDirectory('CEPTRA_WAL_DIR', settings.walDir)
  await checkDirectory('CEPTRA_SNAPSHOT_DIR', settings.snapshotDir)
  return name
}

/** @throws ERR_SETTING that names the variable of an address which cannot be listened on. */
export async function checkPorts({ adminBind, raftBind }: Settings): Promise<void> {
  const clients = clientAddressOf(raftBind)
  const binds = [
    ['CEPTRA_ADMIN_BIND', adminBind, 'cannot be listened on'],
    ['CEPTRA_RAFT_BIND', raftBind, 'cannot be listened on'],
    [
      'CEPTRA_RAFT_BIND',
      clients,
      'is ten above it, for clients of the log, and cannot be listened on',
    ],
  ] as const
  if (clients === adminBind)
    throw refusal(
      'CEPTRA_ADMIN_BIND',
      adminBind,
      'is ten above CEPTRA_RAFT_BIND, where clients of the log connect',
    )
  for (const [name, address, what] of binds) {
    const why = await whyTaken(address)
    if (why !== null) throw refusal(name, address, `${what} (${why})`)
  }
}

/** Certificates are for one cluster, the domain of their names, and those of clustor's own form for one node. */
function nameOf({ nodeId, advertiseHost, peers, tls }: Settings, spiffe: string | null): NodeName {
  const certified = nodeOf(spiffe)
  if (certified !== null && nodeId !== null && certified !== nodeId) {
    throw refusal('CEPTRA_NODE_ID', nodeId, `is not ${certified}, whom the certificate is for`)
  }
  if (spiffe === null && Object.keys(peers).length > 0) {
    throw refusal(
      'CEPTRA_TLS_IDENTITY_CERT',
      tls.certFile,
      'has no SPIFFE name, by which the other nodes could know it',
    )
  }
  return {
    cluster: spiffe?.split('/')[2] ?? 'ceptra',
    nodeId: nodeId ?? certified ?? advertiseHost,
  }
}

/** @returns the SPIFFE name of the certificate. */
async function checkIdentity({ tls, spiffe, advertiseHost }: Settings): Promise<string | null> {
  const cert = await readMaterial('CEPTRA_TLS_IDENTITY_CERT', tls.certFile)
  const key = await readMaterial('CEPTRA_TLS_IDENTITY_KEY', tls.keyFile)
  const bundle = await readMaterial('CEPTRA_TLS_TRUST_BUNDLE', tls.caFile)
  const certificate = parse(
    'CEPTRA_TLS_IDENTITY_CERT',
    tls.certFile,
    () => new X509Certificate(cert),
  )
  const privateKey = parse('CEPTRA_TLS_IDENTITY_KEY', tls.keyFile, () => createPrivateKey(key))
  const authorities = parse('CEPTRA_TLS_TRUST_BUNDLE', tls.caFile, () => chainIn(bundle))
  const chain = parse('CEPTRA_TLS_IDENTITY_CERT', tls.certFile, () => chainIn(cert))
  if (!chain.some((each) => authorities.some(({ publicKey }) => each.verify(publicKey)))) {
    throw refusal(
      'CEPTRA_TLS_TRUST_BUNDLE',
      tls.caFile,
      'lacks the authority of CEPTRA_TLS_IDENTITY_CERT',
    )
  }
  if (!certificate.checkPrivateKey(privateKey)) {
    throw refusal('CEPTRA_TLS_IDENTITY_KEY', tls.keyFile, 'is not the key of the certificate')
  }
  const expiresAtMs = Date.parse(certificate.validTo)
  if (expiresAtMs < Date.now()) {
    throw refusal('CEPTRA_TLS_IDENTITY_CERT', tls.certFile, `has expired on ${certificate.validTo}`)
  }
  if (Date.parse(certificate.validFrom) > Date.now()) {
    throw refusal(
      'CEPTRA_TLS_IDENTITY_CERT',
      tls.certFile,
      `is valid from ${certificate.validFrom} on: is the clock right?`,
    )
  }
  const names = (certificate.subjectAltName ?? '').split(', ')
  if (spiffe !== null && !names.includes(`URI:${spiffe}`)) {
    const message = `is for ${names.join(', ') || 'nobody'}, not for ${spiffe} of CEPTRA_NODE_SPIFFE`
    throw refusal('CEPTRA_TLS_IDENTITY_CERT', tls.certFile, message)
  }
  if (!isFor(certificate, bareHost(advertiseHost))) {
    const message = `is for ${names.join(', ') || 'nobody'}, not for the host ${advertiseHost} (CEPTRA_ADVERTISE_HOST)`
    throw refusal('CEPTRA_TLS_IDENTITY_CERT', tls.certFile, message)
  }
  return spiffeOf(certificate)
}

/** @throws OpenSSL's error for a file without a PEM certificate. */
function chainIn(file: Buffer): X509Certificate[] {
  const chain = certificatesIn(file)
  return chain.length > 0 ? chain : [new X509Certificate(file)]
}

const isFor = (certificate: X509Certificate, host: string): boolean =>
  (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined

async function readMaterial(name: VariableName, file: string): Promise<Buffer> {
  const found = await stat(file).catch(() => null)
  if (found === null) throw refusal(name, file, 'does not exist')
  if (!found.isFile()) throw refusal(name, file, 'is not a file')
  if (found.size === 0) throw refusal(name, file, 'is empty')
  return readFile(file).catch((cause: unknown) => {
    throw refusal(name, file, `cannot be read (${messageOf(cause)})`)
  })
}

function parse<Material>(name: VariableName, file: string, read: () => Material): Material {
  try {
    return read()
  } catch (cause) {
    throw refusal(name, file, `does not contain the expected PEM data (${messageOf(cause)})`)
  }
}

/** Makes the directory, and writes and removes a probe, as it will be written to. */
async function checkDirectory(name: VariableName, directory: string): Promise<void> {
  const probe = path.join(directory, '.write_probe')
  try {
    await mkdir(directory, { recursive: true })
    await access(directory, constants.W_OK | constants.X_OK)
    await writeFile(probe, 'ceptra\n')
    // Another process may look at the same moment.
    await rm(probe, { force: true })
  } catch (cause) {
    throw refusal(name, directory, `cannot be written to (${messageOf(cause)})`)
  }
}

const refusal = (name: VariableName, file: string, what: string): CeptraError =>
  new CeptraError('ERR_SETTING', `${name}: ${file} ${what}`)
