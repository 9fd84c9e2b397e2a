/** What `clustor why` can tell about the node of this machine while it does not answer. */
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { shellWord } from '../base/shell-word.js'
import type { ApplicationSettings } from '../config/application.js'
import { fileLayer } from '../config/config-layers.js'
import { verifyDirectory } from '../log.js'
import { readLastError } from '../node/last-error.js'
import type { LastError } from '../node/last-error.js'
import { readLastState, uncleanExit } from '../telemetry/last-state.js'
import { unresponsive } from '../telemetry/ranking.js'
import type { ReportedReason } from '../telemetry/ranking.js'
import { isListening } from '../transport/probe.js'
import { configFileOf } from './config-file.js'
import { dataDirectory } from './local-node.js'
import { findLogDirectories } from './log-directories.js'

/** The configuration file of this machine's node. */
interface LocalConfig {
  readonly file: string
  readonly settings: Readonly<Partial<Record<string, string>>>
  /** Present if the file has mounts. */
  readonly application: ApplicationSettings | undefined
}

/** @param dataDir what a flag says. @returns null if this machine has no node. */
export async function explainStoppedNode(
  dataDir: string | undefined,
  environment: NodeJS.ProcessEnv,
): Promise<ReportedReason | null> {
  const found = await dataDirectory(dataDir, environment)
  if (found === undefined) return null
  const directory = path.resolve(found)
  const config = await configOf(directory, environment)
  const owner = await ownerOf(directory)
  const node = owner ?? config?.settings['nodeId']
  if (node === undefined) return null
  const lock = await testLock(directory)
  if (lock === 'held')
    return unresponsive(node, `a process holds its data directory ${directory}`, node)
  const last = await readLastError(directory)
  const start = startOf(node, config)
  const reason = { subject: node, toldBy: node, rank: 'fault' } as const
  if (last !== null) {
    const sentence = `${node} exited at ${last.at}: ${last.message}${last.code === null ? '' : ` (${last.code})`}.`
    const help = `${fixOf(last, config)} Keep the data directory. Then ${start}.`
    return { ...reason, code: 'node-failed', sentence, help, evidence: { ...last } }
  }
  const state = await readLastState(directory)
  if (lock === 'abandoned' || state !== null) {
    const { sentence, help, evidence = {} } = uncleanExit(node, state)
    return {
      ...{ ...reason, code: 'node-stopped', evidence },
      sentence: sentence.replace(node, () => `${node} is not running, and`),
      help: `To run it, ${start}. ${help}`,
    }
  }
  if (owner !== undefined) {
    return {
      ...reason,
      code: 'node-stopped',
      sentence: `${node} is not running.`,
      help: `To run it, ${start}.`,
    }
  }
  const sentence = `${node} is not running, and has no data in ${directory}.`
  const help = `If a volume is missing, mount it. If its first start was refused, its output says why. If the cluster is new or its other nodes have the data, ${start}.${restoreOf(directory, config)}`
  return { ...reason, code: 'node-empty', sentence, help }
}

function startOf(node: string, config: LocalConfig | null): string {
  if (config === null) return `start ${node} with its service manager`
  const { file, application } = config
  if (application === undefined)
    return `start ${node} with its service manager, or with \`clustor start --config ${shellWord(file)}\``
  const script = application.main === null ? 'SCRIPT' : shellWord(application.main)
  return `start the application of ${node} with its service manager, or with \`node --import clustor/register ${script}\``
}

/** The owner of a log empties its lock file when it closes, so one that is neither locked nor empty shows an unclean exit. */
async function testLock(directory: string): Promise<'held' | 'abandoned' | 'free'> {
  // This is quicker than reading a log, and works for a node that has none yet.
  if (await isListening(`unix:${path.join(directory, 'admin.sock')}`)) return 'held'
  const logs = await findLogDirectories(directory).catch(() => [])
  for (const log of logs) {
    if ((await readFile(path.join(log, 'LOCK'), 'utf8').catch(() => '')) === '') continue
    const report = await verifyDirectory(log).catch(() => null)
    if (report !== null) return report.locked ? 'held' : 'abandoned'
  }
  return 'free'
}

function fixOf({ code }: LastError, config: LocalConfig | null): string {
  if (code?.startsWith('ERR_KEY_') !== true) return 'Fix that error.'
  const file = config?.settings['keysFile'] ?? "this node's key file"
  return `Replace ${file} with the cluster's key file, from another node or your key backup, and keep a copy of the old one.`
}

function restoreOf(directory: string, config: LocalConfig | null): string {
  const { backupTo, keysFile } = config?.settings ?? {}
  if (backupTo === undefined) return ''
  const keys = keysFile === undefined ? '' : ` --keys ${shellWord(keysFile)}`
  return ` If every node has lost its data, restore the backup as a new cluster instead: \`clustor backup restore ${shellWord(backupTo)} --to ${shellWord(directory)}${keys}\`.`
}

const ownerOf = (directory: string): Promise<string | undefined> =>
  readFile(path.join(directory, 'node.json'), 'utf8').then(
    // A corrupt file still shows that the directory holds a node.
    (text) => /"node": ?"([^"]+)"/.exec(text)?.[1] ?? directory,
    (error: unknown) =>
      (error as NodeJS.ErrnoException).code === 'ENOENT' ? undefined : directory,
  )

/** Null unless the file is that of the node in this directory. */
async function configOf(
  directory: string,
  environment: NodeJS.ProcessEnv,
): Promise<LocalConfig | null> {
  const file = path.resolve(configFileOf(environment))
  const text = await readFile(file, 'utf8').catch(() => '')
  const { application, ...layer } = fileLayer(text, file)
  const texts = Object.entries(layer.settings).filter(
    (entry): entry is [string, string] => typeof entry[1] === 'string',
  )
  const settings: LocalConfig['settings'] = Object.fromEntries(texts)
  const { dataDir } = settings
  return dataDir !== undefined && path.resolve(dataDir) === directory
    ? { file, settings, application }
    : null
}
