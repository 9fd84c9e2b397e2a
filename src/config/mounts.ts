/** The options of a mount, from `node.mount` or from `[mounts.PARTITION]` in a configuration file. */
import { ClustorError } from '../base/errors.js'
import { didYouMean } from '../base/near-miss.js'
import { applicationSettingNames } from './application.js'
import { readDirectory, readPartitionName } from './settings.js'
import { parseDuration } from './units.js'

/** How the connections of a mount wait, and what it reports: docs/reference/mounts.md. */
export interface MountOptions {
  /** How old the state that a read sees may be. The process always sees its own commits. Default: 0, which is linearizable. */
  readonly staleMs?: number | undefined
  /** The longest time for which one wait blocks a connection's thread. Default: 15 s. */
  readonly timeoutMs?: number | undefined
  /** How long mounting waits for a majority, and for this node's replica. Default: 5 min. */
  readonly openTimeoutMs?: number | undefined
  /** Refuses to mount beside the record of another cluster, instead of only reporting that. Default: false. */
  readonly refuseNewCluster?: boolean | undefined
  /** Leaves no file at the path while the database has no tables. Default: false. */
  readonly missingWhenEmpty?: boolean | undefined
  /** Also serves `sqlite3`, its forks, and `libsql`. If one of their commits fails, the process ends. Default: false. */
  readonly otherDrivers?: boolean | undefined
  /** SQLite files, and directories of them, that the application may write to although they are not replicated. */
  readonly localDatabases?: readonly string[] | undefined
}

export type MountSettings = {
  readonly [Name in keyof MountOptions]-?: NonNullable<MountOptions[Name]>
}

export interface ConfiguredMount extends MountSettings {
  readonly partition: string
  readonly path: string
  /** The longest time for which a starting application keeps the others from starting; 0 for no lock. */
  readonly startLockMs: number
  /** The start lock lasts until this URL answers 200; if it is empty, until the application listens. */
  readonly readyUrl: string
}

const defaults: MountSettings = {
  staleMs: 0,
  timeoutMs: 15_000,
  openTimeoutMs: 300_000,
  refuseNewCluster: false,
  missingWhenEmpty: false,
  otherDrivers: false,
  localDatabases: [],
}
/** With `standby` no other application writes, so a read needs no round trip. */
const standbyStaleMs = 1_000
const durationMsMax = 24 * 60 * 60_000

/** @throws ERR_INVALID_ARGUMENT */
export const readMountOptions = (options: unknown): MountSettings =>
  readOptions(asTable(options, 'the options of mount'), defaults, 'mount')

/** @throws ERR_INVALID_ARGUMENT */
export function readMounts(
  value: unknown,
  source: string,
  { standby } = { standby: false },
): ConfiguredMount[] {
  const usual = { ...defaults, staleMs: standby ? standbyStaleMs : 0 }
  return Object.entries(asTable(value, `mounts in ${source}`)).map(([name, table]) => {
    const place = `[mounts.${name}] in ${source}`
    const { path, readyUrl, ...options } = asTable(table, place)
    const misplaced = applicationSettingNames.find((each) => each in options)
    if (misplaced !== undefined)
      throw invalid(`${misplaced} of ${place} belongs at the top of the file, before any table`)
    const settings = readOptions(options, { ...usual, startLockMs: 0, readyUrl: '' }, place)
    return {
      partition: readPartitionName(name, source),
      ...settings,
      readyUrl: readReadyUrl(readyUrl, settings.startLockMs, place),
      path: readMountPath(path, place),
    }
  })
}

/** @throws ERR_INVALID_ARGUMENT */
export function readMountPath(value: unknown, place: string): string {
  const path = readDirectory('path', value, place)
  // The application would open another file than the mounted one, and nothing would be replicated.
  if (/^(:memory:$|file:|sqlite3?:)/.test(path))
    throw invalid(`path of ${place} is ${path}; give the plain path of a file, such as "app.db"`)
  return path
}

function readReadyUrl(value: unknown, startLockMs: number, place: string): string {
  if (value === undefined) return ''
  if (typeof value !== 'string' || !/^https?:\/\//.test(value) || !URL.canParse(value))
    throw invalid(`readyUrl of ${place} must be a URL such as "http://127.0.0.1:3000/health"`)
  if (startLockMs === 0)
    throw invalid(`readyUrl of ${place} ends the start lock, so it needs startLockMs too`)
  return value
}

/** The default of each option shows its type. */
function readOptions<Settings extends MountSettings>(
  given: Readonly<Record<string, unknown>>,
  initial: Settings,
  place: string,
): Settings {
  const known = new Map<string, unknown>(Object.entries(initial))
  const read = Object.entries(given).map(([name, value]): [string, unknown] => {
    const [fallback, what] = [known.get(name), `${name} of ${place}`]
    if (fallback === undefined)
      throw invalid(`unknown option ${what}${didYouMean(name, [...known.keys()])}`)
    if (value === undefined) return [name, fallback]
    // Only what is off by default can be turned off.
    if (typeof fallback === 'number')
      return [name, readDuration(value, what, name === 'staleMs' ? 0 : Math.min(fallback, 1))]
    return [name, typeof fallback === 'boolean' ? readFlag(value, what) : readPaths(value, what)]
  })
  return { ...initial, ...Object.fromEntries(read) }
}

function readDuration(value: unknown, what: string, msMin: number): number {
  const durationMs = typeof value === 'string' ? parseDuration(value) : value
  const isWhole = typeof durationMs === 'number' && Number.isInteger(durationMs)
  if (isWhole && durationMs >= msMin && durationMs <= durationMsMax) return durationMs
  throw invalid(
    `${what} must be a whole number of milliseconds from ${msMin} to ${durationMsMax}, or a duration such as "15s"`,
  )
}

function readFlag(value: unknown, what: string): boolean {
  if (typeof value === 'boolean') return value
  throw invalid(`${what} must be true or false`)
}

function readPaths(value: unknown, what: string): string[] {
  const isPath = (each: unknown): each is string => typeof each === 'string' && each !== ''
  if (Array.isArray(value) && value.every(isPath)) return value
  throw invalid(`${what} must be a list of files and directories, such as ["cache.db"]`)
}

function asTable(value: unknown, place: string): Readonly<Record<string, unknown>> {
  if (typeof value === 'object' && value !== null && !Array.isArray(value))
    return value as Record<string, unknown>
  throw invalid(`${place} must be a table of names and values; see docs/reference/mounts.md`)
}

const invalid = (message: string): ClustorError => new ClustorError('ERR_INVALID_ARGUMENT', message)
