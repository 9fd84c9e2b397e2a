import path from 'node:path'
import type { Command } from 'commander'
import { InvalidArgumentError } from 'commander'
import { ClustorError } from '../../client.js'
import type { BreakGlassScope, Identity, IssuedCertificate } from '../../security.js'
import {
  breakGlassScopes,
  clusterOfAuthority,
  createAuthority,
  finishAuthorityRotation,
  identityKinds,
  isBreakGlassScope,
  isKind,
  issueBreakGlass,
  issueCertificate,
  readCertificate,
  revokeCertificate,
  rotateAuthority,
} from '../../security.js'
import { readName } from '../../config/settings.js'
import type { CommandContext } from '../context.js'
import { exitCodes } from '../exit-codes.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags, readPositive } from '../flags.js'
import { renewedCertificate } from '../renewed-certificate.js'
import { formatTable } from '../tables.js'
import { administer } from './nodes.js'

const dayMs = 86_400_000
const scopes = Object.keys(breakGlassScopes).join(', ')
const kinds = Object.keys(identityKinds).join(', ')

/** `clustor security`: the certificates by which nodes and people show who they are. */
export function addSecurity(program: Command, context: CommandContext): void {
  const security = program.command('security').description('issue, rotate and revoke certificates')
  addAuthority(security, context)
  addIssue(security, context)
  addRevoke(security, context)
  security
    .command('status')
    .description('show the identity and expiry of certificates')
    .argument('<directory...>', 'directories that hold a cert.pem or ca.pem')
    .option('--json', 'print JSON')
    .action((directories: string[], flags: JsonFlag) => status(directories, flags, context))
}

interface JsonFlag {
  readonly json?: true
}

function addAuthority(security: Command, context: CommandContext): void {
  security
    .command('init-ca')
    .description("create a cluster's certificate authority (CA)")
    .requiredOption('--cluster <name>', 'name of the cluster')
    .requiredOption('--out <directory>', 'output directory; its ca.key can issue any identity')
    .option('--days <count>', 'validity in days', readPositive, 3_650)
    .option('--json', 'print JSON')
    .action(async (flags: JsonFlag & { cluster: string; out: string; days: number }) => {
      const made = await createAuthority(flags.out, flags)
      print(`created the CA of cluster ${flags.cluster}`, made, flags, context)
    })
  security
    .command('rotate')
    .description('replace the CA; both are trusted until --finish')
    .requiredOption('--ca <directory>', 'directory of the CA')
    .option('--days <count>', 'validity of the new CA in days', readPositive, 3_650)
    .option('--finish', 'trust only the new CA, once every certificate has been reissued')
    .option('--json', 'print JSON')
    .action(async (flags: JsonFlag & { ca: string; days: number; finish?: true }) => {
      if (flags.finish) {
        print('trusting only the new CA', await finishAuthorityRotation(flags.ca), flags, context)
        return
      }
      const made = await rotateAuthority(flags.ca, flags.days)
      print('created a new CA', made, flags, context)
      if (!flags.json)
        context.output.line('Reissue every certificate, then run this command with --finish.')
    })
}

interface IssueFlags extends JsonFlag {
  readonly ca: string
  readonly cluster?: string
  readonly breakGlass?: BreakGlassScope
  readonly ticket?: string
  readonly as?: Pick<Identity, 'kind' | 'name'>
  readonly tenant?: string
  readonly host?: readonly string[]
  readonly days: number
  readonly out: string
}

function addIssue(security: Command, context: CommandContext): void {
  security
    .command('issue')
    .description('issue a certificate, with its key, into a directory')
    .requiredOption('--ca <directory>', 'directory of the CA')
    .option('--as <kind/name>', `the identity, such as node/n1; kinds: ${kinds}`, readOwner)
    .option(
      '--cluster <name>',
      "another cluster than the CA's, such as a restored one; a renewal keeps it",
      (text) => readName('--cluster', text, 'the command line'),
    )
    .option(
      '--break-glass <scope>',
      `emergency access for five minutes and one call per node; needs --ticket. Scopes: ${scopes}`,
      readScope,
    )
    .option('--ticket <url>', 'URL of the ticket that justifies it')
    .option('--tenant <name>', 'the tenant to which its owner belongs')
    .option(
      '--host <list>',
      'host names and addresses of a node (default: those of the certificate that is renewed, or localhost,127.0.0.1)',
      readList,
    )
    .option('--days <count>', 'validity in days', readPositive, 90)
    .requiredOption('--out <directory>', 'output directory for cert.pem, key.pem and ca.pem')
    .option('--json', 'print JSON')
    .action(async (flags: IssueFlags) => {
      const made = await issue(flags, await clusterOfAuthority(flags.ca))
      print(`issued ${made.names[0] ?? ''}`, made, flags, context)
    })
}

async function issue(flags: IssueFlags, ownCluster: string): Promise<IssuedCertificate> {
  const { ca, out, as, breakGlass: scope, ticket } = flags
  if (as === undefined) throw lacks('--as', 'whom it is for, such as node/n1')
  if (scope === undefined) {
    const owner = { ...as, tenant: flags.tenant ?? null }
    const old = await renewedCertificate(out, owner, ownCluster)
    const identity = { ...owner, cluster: flags.cluster ?? old?.cluster ?? ownCluster }
    const hosts = flags.host ?? old?.hosts ?? ['localhost', '127.0.0.1']
    return issueCertificate(ca, out, { identity, hosts, validMs: flags.days * dayMs })
  }
  if (ticket === undefined || !URL.canParse(ticket)) {
    throw lacks('--ticket', 'the URL of the ticket that justifies it')
  }
  const cluster = flags.cluster ?? ownCluster
  return issueBreakGlass(ca, out, { cluster, scope, actor: as.name, ticket })
}

const lacks = (flag: string, what: string): ClustorError =>
  new ClustorError('ERR_INVALID_ARGUMENT', `${flag} is missing: ${what}`)

function addRevoke(security: Command, context: CommandContext): void {
  const command = security
    .command('revoke')
    .description('reject a certificate on every node and close its connections')
    .argument('<serial>', 'its serial number, as clustor security status shows it')
    .option(
      '--ca <directory>',
      'work offline: write the list for tlsRevokedFile into this CA directory',
    )
  addClientFlags(command, context).action(async (serial: string, flags: RevokeFlags) => {
    if (flags.ca === undefined) {
      await revokeInCluster(serial, flags, context)
      return
    }
    const file = await revokeCertificate(flags.ca, serial)
    if (flags.json) context.output.json({ serial, file })
    else context.output.line(`revoked ${serial} in ${file}`)
  })
}

interface RevokeFlags extends ClientFlags {
  readonly ca?: string
}

/** The cluster forgets it when the certificate must have ended; a serial number does not say when that is. */
const revokedMs = 3_650 * dayMs

const revokeInCluster = (
  serial: string,
  flags: ClientFlags,
  context: CommandContext,
): Promise<void> =>
  administer(flags, context, async (cluster) => {
    const untilMs = Date.now() + revokedMs
    await cluster.revokeCertificate({ serial, untilMs, timeoutMs: flags.timeout })
    return { line: `certificate ${serial} is revoked on every node`, json: { serial, untilMs } }
  })

async function status(
  directories: readonly string[],
  flags: JsonFlag,
  context: CommandContext,
): Promise<void> {
  const { output } = context
  const rows = await Promise.all(directories.map(readFrom))
  if (rows.some((row) => row.status === 'EXPIRED')) context.exitCode = exitCodes.failed
  if (flags.json) output.json({ certificates: rows })
  else {
    const cells = rows.map(({ file, names, serial, daysLeft, status: state }) => [
      file,
      names[0] ?? '-',
      serial,
      `${String(daysLeft)} days`,
      state,
    ])
    output.line(formatTable(['file', 'for', 'serial', 'left', 'status'], cells, output))
  }
}

const readFrom = (directory: string): ReturnType<typeof readCertificate> =>
  readCertificate(
    path.join(directory, 'cert.pem'),
    Date.now(),
    path.join(directory, 'ca.pem'),
  ).catch(() => readCertificate(path.join(directory, 'ca.pem'), Date.now()))

function readOwner(text: string): Pick<Identity, 'kind' | 'name'> {
  const [, kind = '', name = ''] = /^([a-z]+)\/([A-Za-z0-9._-]+)$/.exec(text) ?? []
  if (isKind(kind)) return { kind, name }
  throw new InvalidArgumentError(`It must be kind/name, with one of ${kinds}.`)
}

function readScope(text: string): BreakGlassScope {
  if (isBreakGlassScope(text)) return text
  throw new InvalidArgumentError(`It must be one of ${scopes}.`)
}

const readList = (text: string): string[] => text.split(',').map((each) => each.trim())

function print(
  done: string,
  made: IssuedCertificate,
  { json }: JsonFlag,
  { output }: CommandContext,
): void {
  if (json) output.json(made)
  else
    output.line(
      `${done} in ${made.directory}, serial ${made.serial}, valid until ${made.validUntil}`,
    )
}
