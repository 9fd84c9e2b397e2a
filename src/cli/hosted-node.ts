/** The node of `clustor start` and of `clustor/register`: a key-value store and databases without commands. */
import { createLogger, missingAdminPackage } from '../admin.js'
import type { Logger } from '../admin.js'
import { printable } from '../base/control-characters.js'
import type { NodeConfig } from '../config/node-config.js'
import { KeyValueMachine, Node } from '../index.js'
import type { NodeOptions } from '../index.js'
import { hostedDatabases } from './sql/hosted-database.js'

/** Prints a line on standard error. */
type Note = (text: string) => void

export async function openHostedNode(
  config: NodeConfig,
  note: Note,
): Promise<{ readonly node: Node; readonly logger: Logger }> {
  const admin = await adminOptions(config, note)
  const logger = await loggerOf(config, note)
  return { node: await Node.open({ ...nodeOptions(config), ...admin, logger }), logger }
}

/** Without a configured address, a node that lacks the packages of the admin listener runs without one. */
async function adminOptions(
  { adminListen }: NodeConfig,
  note: Note,
): Promise<Pick<NodeOptions, 'admin'>> {
  if (adminListen !== null) {
    return adminListen.length === 0 ? {} : { admin: { listen: adminListen } }
  }
  const missing = await missingAdminPackage()
  if (missing === null) return { admin: {} }
  note(`no admin listener: ${missing.message}`)
  return {}
}

function nodeOptions({
  members,
  adminListen: _,
  options,
  walDir,
  snapshotDir,
  keysFile,
  backupTo,
  tls,
  join,
  zone,
  ...settings
}: NodeConfig): NodeOptions {
  const named = members.map(
    ({ name, clientListen, ...rest }) =>
      [name, { ...rest, clientListen: clientListen || 'none' }] as const,
  )
  const optional = {
    ...(walDir === null ? {} : { walDir }),
    ...(snapshotDir === null ? {} : { snapshotDir }),
    ...(keysFile === null ? {} : { keysFile }),
    ...(backupTo === null ? {} : { backupTo }),
    ...(tls === null ? {} : { tls }),
    ...(zone === '' ? {} : { zone }),
    ...(join === null ? {} : { join: join.length === 0 ? ('invitation' as const) : join }),
  }
  const machines = { 'key-value': () => new KeyValueMachine(), ...hostedDatabases() }
  return {
    ...options,
    ...settings,
    ...optional,
    clientListen: settings.clientListen || 'none',
    members: Object.fromEntries(named),
    machines,
  }
}

/** Says once what somebody must look after, such as a full disk, and when that is over. What stops a partition is a problem, and said as such. */
export function sayTroubles(node: Node, logger: Logger): Disposable {
  let known: readonly string[] = []
  const look = (): void => {
    const running = node.status().partitions.filter(({ role }) => role !== 'stopped')
    const troubled = running.filter(({ troubles }) => troubles.length > 0)
    const names = troubled.map(({ partition }) => partition)
    for (const { partition, troubles } of troubled) {
      if (known.includes(partition)) continue
      logger.warn({ partition }, `partition ${partition} ${troubles.join('; ')}`)
    }
    for (const partition of known) {
      if (!names.includes(partition))
        logger.info({ partition }, `partition ${partition} has recovered`)
    }
    known = names
    timer = setTimeout(look, Math.max(lookMs, running.length * lookMsEach)).unref()
  }
  let timer = setTimeout(look, lookMs).unref()
  return {
    [Symbol.dispose]: () => {
      clearTimeout(timer)
    },
  }
}

/** How soon a trouble is said. */
const lookMs = 1_000
/** Later with many partitions, so that looking takes less than a percent of a processor. */
const lookMsEach = 20

/** Prints what goes wrong, as JSON lines or as sentences. A sentence that comes again and again, such as that about a peer of
 *  another cluster, is said once. */
async function loggerOf({ options }: NodeConfig, note: Note): Promise<Logger> {
  if (options.logFormat === 'json') return createLogger('clustor')
  let last = ''
  const say = (fields: object, message: string): void => {
    const text = 'code' in fields ? `${message} (${String(fields.code)})` : message
    if (text !== last) note(printable(text))
    last = text
  }
  return { info: say, warn: say, error: say }
}
