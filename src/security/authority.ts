/** A certificate authority in a directory: `ca.pem` is what everybody trusts, `ca.key` what nobody else may have. */
import { KeyObject, randomBytes, webcrypto, X509Certificate } from 'node:crypto'
import { appendFile, readFile, rm, writeFile } from 'node:fs/promises'
import { isIP } from 'node:net'
import path from 'node:path'
import type * as X509 from '@peculiar/x509'
import { ClustorError, messageOf } from '../base/errors.js'
import { loadOptional } from '../telemetry/optional-package.js'
import { copyAccess } from '../os/copy-access.js'
import { makeDirectories, renameWhenFree, replaceFile, syncDirectory } from '../os/replace-file.js'
import { breakGlassMsMax, breakGlassSkewMs, formatBreakGlass } from './break-glass.js'
import type { BreakGlass } from './break-glass.js'
import { namesOf, plainSerial, readSerial } from './certificate.js'
import { filesIn } from './credentials.js'
import type { Identity } from './identity.js'
import { formatIdentity } from './identity.js'

const dayMs = 86_400_000
/** Certificates are no secret. */
const publicMode = 0o644
/** Clocks of the machines may differ by so much when a certificate is new. */
const clockSkewMs = 5 * 60_000
const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const

/** A certificate that was made, and where it is. */
export interface IssuedCertificate {
  /** The directory to which the certificate was written. */
  readonly directory: string
  /** The subject alternative names, each with its type, such as `URI:` or `DNS:`. */
  readonly names: readonly string[]
  /** The serial number in upper-case hexadecimal, without leading zeros. */
  readonly serial: string
  /** When the certificate expires, in ISO 8601 format and UTC. */
  readonly validUntil: string
  /** SHA-256 of the certificate, as hexadecimal bytes separated by colons. */
  readonly fingerprint: string
}

/** What to issue a certificate for. */
export interface CertificateRequest {
  /** The owner, written into the certificate as its SPIFFE name. */
  readonly identity: Identity
  /** Host names and addresses that clients without SPIFFE names check: browsers, curl. */
  readonly hosts: readonly string[]
  /** How long the certificate is valid, counted from the moment it is issued. */
  readonly validMs: number
}

/** The cluster that an authority issues for: the organization of its certificate. @throws ERR_CERTIFICATE_FILES */
export async function clusterOfAuthority(directory: string): Promise<string> {
  const { subject } = new X509Certificate(firstOf(await readFileOf(directory, 'ca.pem')))
  return /^O=(.+)$/m.exec(subject)?.[1] ?? ''
}

/** Makes an authority in a directory that has none.
 *  @throws ERR_FILE_EXISTS when it has one; ERR_PACKAGE_MISSING. */
export async function createAuthority(
  directory: string,
  { cluster, days }: { readonly cluster: string; readonly days: number },
): Promise<IssuedCertificate> {
  await makeDirectories(directory)
  const { certificate, key } = await newAuthority(cluster, days)
  // The key first, and never over another one: without it nothing can be issued any more.
  await writeNew(path.join(directory, 'ca.key'), key)
  await replaceFile(path.join(directory, 'ca.pem'), certificate, publicMode)
  return summaryOf(directory, certificate)
}

/** Puts a new authority before the present one, which stays trusted until `finishAuthorityRotation`. */
export async function rotateAuthority(directory: string, days: number): Promise<IssuedCertificate> {
  const present = await readFileOf(directory, 'ca.pem')
  const cluster = await clusterOfAuthority(directory)
  const before = await readIssuer(directory)
  const { certificate, key, keys } = await newAuthority(cluster, days)
  const vouched = await vouchFor(new (await loadX509()).X509Certificate(certificate), keys, before)
  await replaceFile(path.join(directory, 'ca.key.before'), await readFileOf(directory, 'ca.key'))
  await replaceFile(path.join(directory, vouchedFile), vouched, publicMode)
  await replaceFile(path.join(directory, 'ca.pem'), `${certificate}${firstOf(present)}`, publicMode)
  await replaceFile(path.join(directory, 'ca.key'), key)
  return summaryOf(directory, certificate)
}

/** Trusts the newest authority alone: certificates of the one before count no more. */
export async function finishAuthorityRotation(directory: string): Promise<IssuedCertificate> {
  const certificate = firstOf(await readFileOf(directory, 'ca.pem'))
  await replaceFile(path.join(directory, 'ca.pem'), certificate, publicMode)
  await rm(path.join(directory, vouchedFile), { force: true })
  return summaryOf(directory, certificate)
}

/** While one authority replaces the other: the new one, signed by the one before. It goes along with each certificate, so that
 *  also those accept it who trust the old authority alone. */
const vouchedFile = 'ca.vouched.pem'

/** Issues a certificate into a directory, which then holds all that its owner needs: `cert.pem`, `key.pem`, `ca.pem`. One that is
 *  there is replaced: a running node takes it within ten seconds.
 *  @throws ERR_CERTIFICATE_FILES when the authority cannot be read; ERR_PACKAGE_MISSING. */
export function issueCertificate(
  authority: string,
  directory: string,
  request: CertificateRequest,
): Promise<IssuedCertificate> {
  const { cluster, name } = request.identity
  const names = namesFor(request)
  return issue(authority, directory, { cluster, name, names, ...period(request.validMs) })
}

/** Issues a certificate that permits one call on each node, within five minutes. @throws as issueCertificate */
export function issueBreakGlass(
  authority: string,
  directory: string,
  right: Omit<BreakGlass, 'serial'>,
): Promise<IssuedCertificate> {
  const { cluster, actor: name, ticket } = right
  const names = [formatBreakGlass(right), ticket].map((value) => ({ type: 'url' as const, value }))
  const life = period(breakGlassMsMax, breakGlassSkewMs)
  return issue(authority, directory, { cluster, name, names, ...life })
}

interface CertificateContent extends Period {
  readonly cluster: string
  readonly name: string
  readonly names: readonly AlternativeName[]
}

/** A certificate and its private key, as PEM. */
export interface KeyedCertificate {
  /** The X.509 certificate as PEM text, not a path. */
  readonly certificate: string
  /** The unencrypted private key as PEM text; keep it secret. */
  readonly key: string
}

/** Makes an authority without storing it. @throws ERR_PACKAGE_MISSING */
export async function generateAuthority(cluster: string, days: number): Promise<KeyedCertificate> {
  const { certificate, key } = await newAuthority(cluster, days)
  return { certificate, key }
}

/** Makes a private key and a PKCS #10 signing request for it, both as PEM. @throws ERR_PACKAGE_MISSING */
export async function createSigningRequest(
  name: string,
): Promise<{ readonly request: string; readonly key: string }> {
  const x509 = await loadX509()
  const keys = await newKeys()
  const request = await x509.Pkcs10CertificateRequestGenerator.create({
    name: [{ CN: [name] }],
    keys,
    signingAlgorithm: algorithm,
  })
  return { request: request.toString('pem'), key: privatePem(keys.privateKey) }
}

/** Issues a certificate for the key of a signing request. The names come from `wanted`, never from the request.
 *  @returns the certificate as PEM. @throws ERR_INVALID_ARGUMENT for a request that its key did not sign; ERR_PACKAGE_MISSING. */
export async function signRequest(
  authority: KeyedCertificate,
  signingRequest: string,
  wanted: CertificateRequest,
): Promise<string> {
  const publicKey = await keyOfRequest(signingRequest)
  const { cluster, name } = wanted.identity
  const content = { cluster, name, names: namesFor(wanted), ...period(wanted.validMs) }
  return sign(await issuerOf(authority), publicKey, content)
}

async function keyOfRequest(pem: string): Promise<X509.PublicKey> {
  const x509 = await loadX509()
  try {
    const request = new x509.Pkcs10CertificateRequest(pem)
    if (await request.verify()) return request.publicKey
    throw new Error('its signature does not match its key')
  } catch (cause) {
    const message = `the signing request is invalid: ${messageOf(cause)}`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { cause })
  }
}

async function issue(
  authority: string,
  directory: string,
  content: CertificateContent,
): Promise<IssuedCertificate> {
  const trusted = await readFileOf(authority, 'ca.pem')
  const issuer = await readIssuer(authority)
  const vouched = await readFile(path.join(authority, vouchedFile), 'utf8').catch(() => '')
  const keys = await newKeys()
  const text = `${await sign(issuer, keys.publicKey, content)}${vouched}`
  const files = filesIn(directory)
  await makeDirectories(directory)
  // A node that reads between two of these finds a key that does not fit, keeps what it has, and looks again.
  await replaceKey(files.keyFile, privatePem(keys.privateKey))
  await replaceFile(files.caFile, trusted, publicMode)
  await replaceFile(files.certFile, text, publicMode)
  return summaryOf(directory, text)
}

/** The caller syncs the directory. */
async function replaceKey(file: string, pem: string): Promise<void> {
  const issued = `${file}.issued`
  await replaceFile(issued, pem)
  try {
    copyAccess(file, issued)
  } catch {
    // Root may lack the right to change owners, as in a container. The new key then belongs to root alone.
  }
  await renameWhenFree(issued, file)
}

async function sign(
  { issuer, signingKey }: Issuer,
  publicKey: webcrypto.CryptoKey | X509.PublicKey,
  { cluster, name, names, ...life }: CertificateContent,
): Promise<string> {
  const x509 = await loadX509()
  const certificate = await x509.X509CertificateGenerator.create({
    ...life,
    serialNumber: newSerial(),
    subject: `O=${cluster}, CN=${name}`,
    issuer: issuer.subject,
    signingAlgorithm: algorithm,
    publicKey,
    signingKey,
    extensions: [
      new x509.SubjectAlternativeNameExtension([...names]),
      new x509.ExtendedKeyUsageExtension([serverAuthentication, clientAuthentication]),
      await x509.AuthorityKeyIdentifierExtension.create(issuer),
    ],
  })
  return `${certificate.toString('pem')}\n`
}

/** Adds a serial number to the authority's list, which nodes read as `revokedFile`. */
export async function revokeCertificate(authority: string, serial: string): Promise<string> {
  await readFileOf(authority, 'ca.pem')
  const plain = readSerial(serial)
  const file = path.join(authority, 'revoked.txt')
  await appendFile(file, `${plain}\n`, { flush: true })
  await syncDirectory(authority)
  return file
}

const serverAuthentication = '1.3.6.1.5.5.7.3.1'
const clientAuthentication = '1.3.6.1.5.5.7.3.2'

async function loadX509(): Promise<typeof X509> {
  const purpose = 'making certificates'
  await loadOptional('reflect-metadata', purpose, () => import('reflect-metadata'))
  return loadOptional('@peculiar/x509', purpose, () => import('@peculiar/x509'))
}

interface Issuer {
  readonly issuer: X509.X509Certificate
  readonly signingKey: webcrypto.CryptoKey
}

async function readIssuer(authority: string): Promise<Issuer> {
  const certificate = await readFileOf(authority, 'ca.pem')
  return issuerOf({ certificate, key: await readFileOf(authority, 'ca.key') })
}

async function issuerOf({ certificate, key }: KeyedCertificate): Promise<Issuer> {
  const x509 = await loadX509()
  return {
    issuer: new x509.X509Certificate(firstOf(certificate)),
    signingKey: await importKey(key),
  }
}

/** The certificate of one authority, made by another. */
async function vouchFor(
  { subject, notBefore, notAfter }: X509.X509Certificate,
  { publicKey }: webcrypto.CryptoKeyPair,
  { issuer, signingKey }: Issuer,
): Promise<string> {
  const x509 = await loadX509()
  const certificate = await x509.X509CertificateGenerator.create({
    ...{ subject, notBefore, notAfter, publicKey, signingKey },
    serialNumber: newSerial(),
    issuer: issuer.subject,
    signingAlgorithm: algorithm,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer),
    ],
  })
  return `${certificate.toString('pem')}\n`
}

async function newAuthority(
  cluster: string,
  days: number,
): Promise<{ certificate: string; key: string; keys: webcrypto.CryptoKeyPair }> {
  const x509 = await loadX509()
  const keys = await newKeys()
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    ...period(days * dayMs),
    serialNumber: newSerial(),
    name: `O=${cluster}, CN=${cluster} authority ${newSerial().slice(0, 8)}`,
    signingAlgorithm: algorithm,
    keys,
    extensions: [
      // One authority below it: its successor, when it is replaced.
      new x509.BasicConstraintsExtension(true, 1, true),
      new x509.KeyUsagesExtension(
        x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign,
        true,
      ),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  })
  return { certificate: `${certificate.toString('pem')}\n`, key: privatePem(keys.privateKey), keys }
}

const newKeys = (): Promise<webcrypto.CryptoKeyPair> =>
  webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify'])

const privatePem = (key: webcrypto.CryptoKey): string =>
  KeyObject.from(key).export({ type: 'pkcs8', format: 'pem' })

const importKey = (pem: string): Promise<webcrypto.CryptoKey> =>
  webcrypto.subtle.importKey(
    'pkcs8',
    Buffer.from(pem.replaceAll(/-----.*-----|\s/g, ''), 'base64'),
    algorithm,
    true,
    ['sign'],
  )

/** Positive, since the first bit of a serial number is its sign. */
const newSerial = (): string => `1${randomBytes(16).toString('hex').slice(1)}`

interface Period {
  readonly notBefore: Date
  readonly notAfter: Date
}

const period = (validMs: number, skewMs = clockSkewMs): Period => ({
  notBefore: new Date(Date.now() - skewMs),
  notAfter: new Date(Date.now() + validMs),
})

interface AlternativeName {
  readonly type: 'url' | 'dns' | 'ip'
  readonly value: string
}

const namesFor = ({ identity, hosts }: CertificateRequest): AlternativeName[] => [
  { type: 'url', value: formatIdentity(identity) },
  ...hosts.map((value) => ({
    type: isIP(value) === 0 ? ('dns' as const) : ('ip' as const),
    value,
  })),
]

/** The first certificate of a file: the authority that issues. */
function firstOf(pem: string): string {
  const end = '-----END CERTIFICATE-----'
  return `${pem.slice(0, pem.indexOf(end) + end.length)}\n`
}

function summaryOf(directory: string, pem: string): IssuedCertificate {
  const certificate = new X509Certificate(pem)
  return {
    directory,
    names: namesOf(certificate),
    serial: plainSerial(certificate.serialNumber),
    validUntil: new Date(certificate.validTo).toISOString(),
    fingerprint: certificate.fingerprint256,
  }
}

async function readFileOf(authority: string, name: string): Promise<string> {
  try {
    return await readFile(path.join(authority, name), 'utf8')
  } catch (cause) {
    const message = `${authority} holds no ${name}; clustor security init-ca makes an authority`
    throw new ClustorError('ERR_CERTIFICATE_FILES', message, { cause, fields: { path: authority } })
  }
}

async function writeNew(file: string, text: string): Promise<void> {
  try {
    await writeFile(file, text, { flag: 'wx', mode: 0o600, flush: true })
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'EEXIST') throw cause
    const message = `${file} is there already; an authority is never replaced, only rotated`
    throw new ClustorError('ERR_FILE_EXISTS', message, { cause, fields: { path: file } })
  }
}
