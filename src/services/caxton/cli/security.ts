import { X509Certificate } from 'node:crypto'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { createSigningRequest, generateAuthority, identityKinds } from 'clustor/security'
import type { IdentityKind } from 'clustor/security'
import { Option } from 'commander'
import type { Command } from 'commander'
import { ConfigError } from '../config/config.js'
import { issue } from '../config/credentials.js'
import { ApiClient } from './api-client.js'
import { duration, print, printSilent, printTable } from './output.js'
import type { Silent } from './output.js'

const authorityDays = 3_650
const criticalMs = 7 * 24 * 60 * 60 * 1_000

export function securityCommands(program: Command): void {
  const security = program.command('security').description('manage certificates')
  security
    .command('init-ca')
    .description('create a certificate authority: ca.crt and ca.key')
    .requiredOption('--output <folder>', 'directory for the files')
    .action(initAuthority)
  security
    .command('gen-cert')
    .description('issue a certificate and key for a node or an operator')
    .requiredOption('--node-id <name>', 'the node or operator that it is for')
    .requiredOption('--ca-cert <file>', 'CA certificate')
    .requiredOption('--ca-key <file>', 'CA private key')
    .requiredOption('--output <folder>', 'directory for the files')
    .option('--cluster <name>', 'the value of coordination.cluster.name', 'caxton')
    .option('--hosts <list>', 'host names and IP addresses of the node, separated by commas', '')
    .addOption(
      new Option('--role <role>', 'what its holder may do')
        .choices(Object.keys(identityKinds))
        .default('node'),
    )
    .action(generate)
  security
    .command('cert-status')
    .description('show when node certificates expire; exit code 1 for a warning, 2 if critical')
    .action(status)
  security
    .command('rotate-certs')
    .description('renew the certificates of all nodes; private keys stay on the nodes')
    .requiredOption('--ca-cert <file>', 'CA certificate')
    .requiredOption('--ca-key <file>', 'CA private key')
    .action(rotate)
}

async function initAuthority({ output }: { readonly output: string }): Promise<void> {
  const files = { certificate: path.join(output, 'ca.crt'), key: path.join(output, 'ca.key') }
  const { certificate, key } = await generateAuthority('caxton', authorityDays)
  await mkdir(output, { recursive: true })
  // `wx`: an authority that is overwritten leaves every node with a certificate of nobody.
  await writeNew(files.key, key, 0o600)
  await writeNew(files.certificate, certificate, 0o644)
  console.log(`written: ${files.certificate} and ${files.key}; keep the key secret`)
}

async function writeNew(file: string, text: string, mode: number): Promise<void> {
  await writeFile(file, text, { flag: 'wx', mode }).catch((error: unknown) => {
    const { code, message } = error as NodeJS.ErrnoException
    throw new ConfigError(code === 'EEXIST' ? `${file} exists; move it away first` : message)
  })
}

interface GenerateFlags {
  readonly nodeId: string
  readonly cluster: string
  readonly caCert: string
  readonly caKey: string
  readonly output: string
  readonly hosts: string
  readonly role: IdentityKind
}

async function generate(flags: GenerateFlags): Promise<void> {
  const { nodeId: node, cluster, hosts, output, role, ...files } = flags
  const authority = await readAuthority(files)
  const { request, key } = await createSigningRequest(node)
  const named = hosts.split(',').filter((host) => host !== '')
  const certificate = await issue(authority, request, {
    role,
    cluster,
    node,
    hosts: named,
  })
  await mkdir(output, { recursive: true })
  await writeFile(path.join(output, `${node}.key`), key, { mode: 0o600 })
  await writeFile(path.join(output, `${node}.crt`), certificate)
  console.log(`written: ${path.join(output, node)}.crt and .key`)
}

async function readAuthority({
  caCert,
  caKey,
}: {
  readonly caCert: string
  readonly caKey: string
}): Promise<{ certificate: string; key: string }> {
  // `init-ca` is usually given the folder `certs` of the configuration, and people name the folder above it.
  const read = (file: string): Promise<string> =>
    readFile(file, 'utf8')
      .catch(() => readBelow(file))
      .catch(() => {
        throw new ConfigError(`${file} cannot be read; \`caxton security init-ca\` makes it`)
      })
  return { certificate: await read(caCert), key: await read(caKey) }
}

async function readBelow(file: string): Promise<string> {
  const below = path.join(path.dirname(file), 'certs', path.basename(file))
  const text = await readFile(below, 'utf8')
  console.error(`note: ${file} cannot be read; using ${below}`)
  return text
}

interface CertificateRow {
  readonly node: string
  readonly expires_at: number | null
  readonly warning_ms: number
}

async function status(_flags: unknown, command: Command): Promise<void> {
  const answer = await ApiClient.of(command).get<{
    rows: readonly CertificateRow[]
    silent: readonly Silent[]
  }>('/v1/security/certs')
  const rows = answer.rows.map(({ node, expires_at: expiresAt, warning_ms: warningMs }) => {
    const leftMs = expiresAt === null ? null : expiresAt - Date.now()
    const verdict = leftMs === null ? 'NO CERTIFICATE' : expiryStatus(leftMs, warningMs)
    return [node, leftMs === null ? null : duration(Math.max(0, leftMs)), verdict]
  })
  print(command, answer, ({ silent }) => {
    printTable(['NODE-ID', 'EXPIRES-IN', 'STATUS'], rows)
    printSilent(silent)
  })
  const verdicts = rows.map(([, , verdict]) => verdict)
  if (verdicts.includes('WARNING')) process.exitCode = 1
  if (verdicts.includes('CRITICAL') || verdicts.includes('EXPIRED')) process.exitCode = 2
}

function expiryStatus(leftMs: number, warningMs: number): string {
  if (leftMs <= 0) return 'EXPIRED'
  if (leftMs < criticalMs) return 'CRITICAL'
  return leftMs < warningMs ? 'WARNING' : 'OK'
}

async function rotate(
  flags: { readonly caCert: string; readonly caKey: string },
  command: Command,
): Promise<void> {
  const api = ApiClient.of(command)
  const authority = await readAuthority(flags)
  const { rows, silent } = await api.post<{
    rows: readonly { node: string; request: string; cluster: string; hosts: readonly string[] }[]
    silent: readonly Silent[]
  }>('/v1/security/certs/requests')
  const results: string[][] = []
  for (const { node, request, cluster, hosts } of rows) {
    const certificate = await issue(authority, request, { cluster, node, hosts })
    await api.post('/v1/security/certs/install', {
      node,
      certificate,
      authority: authority.certificate,
    })
    const leftMs = Date.parse(new X509Certificate(certificate).validTo) - Date.now()
    results.push([node, duration(leftMs), 'INSTALLED'])
  }
  if (silent.length > 0) process.exitCode = 1
  print(command, results, () => {
    printTable(['NODE-ID', 'EXPIRES-IN', 'STATUS'], results)
    printSilent(silent)
  })
}
