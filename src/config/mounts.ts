/** The options of a mount, from `node.mount` or from `[mounts.PARTITION]` in a configuration file. */
import { ClustorError } from '../base/errors.js'
import { didYouMean } from '../base/near-miss.js'
import { readDirectory, readPartitionName } from './settings.js'
import { parseDuration } from './units.js'

/** How the connections of a mount wait: docs/reference/mounts.md. */
export interface MountOptions {
  /** How old the state that a read sees may be. The process always sees its own commits. Default: 0, which is linearizable. */
  readonly staleMs?: number | undefined
  /** The longest time for which one wait blocks a connection's thread. Default: 15 s. */
  readonly timeoutMs?: number | undefined
  /** How long mounting waits for a majority, and for this node's replica. Default: 5 min. */
  readonly openTimeoutMs?: number | undefined
}

export type MountSettings = Readonly<Record<keyof MountOptions, number>>

export interface ConfiguredMount extends MountSettings {
  readonly partition: string
  readonly path: string
  /** The longest time for which a starting application keeps the others from starting; 0 for no lock. */
  readonly startLockMs: number
}

const defaults: MountSettings = { staleMs: 0, timeoutMs: 15_000, openTimeoutMs: 300_000 }
const durationMsMax = 24 * 60 * 60_000

/** @throws ERR_INVALID_ARGUMENT */
export const readMountOptions = (options: unknown): MountSettings =>
  readDurations(asTable(options, 'the options of mount'), defaults, 'mount')

/** @throws ERR_INVALID_ARGUMENT */
export function readMounts(value: unknown, source: string): ConfiguredMount[] {
  return Object.entries(asTable(value, `mounts in ${source}`)).map(([name, table]) => {
    const place = `[mounts.${name}] in ${source}`
    const { path, ...durations } = asTable(table, place)
    return {
      partition: readPartitionName(name, source),
      ...readDurations(durations, { ...defaults, startLockMs: 0 }, place),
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

function readDurations<Name extends string>(
  given: Readonly<Record<string, unknown>>,
  initial: Readonly<Record<Name, number>>,
  place: string,
): Record<Name, number> {
  const durations: Record<string, number> = { ...initial }
  for (const [name, value] of Object.entries(given)) {
    if (!Object.hasOwn(initial, name))
      throw invalid(`unknown option ${name} of ${place}${didYouMean(name, Object.keys(initial))}`)
    if (value === undefined) continue
    const durationMs = typeof value === 'string' ? parseDuration(value) : value
    // Only what is off by default can be turned off.
    const msMin = initial[name as Name] === 0 ? 0 : 1
    if (
      typeof durationMs !== 'number' ||
      !Number.isInteger(durationMs) ||
      durationMs < msMin ||
      durationMs > durationMsMax
    )
      throw invalid(
        `${name} of ${place} must be a whole number of milliseconds from ${msMin} to ${durationMsMax}, or a duration such as "15s"`,
      )
    durations[name] = durationMs
  }
  return durations
}

function asTable(value: unknown, place: string): Readonly<Record<string, unknown>> {
  if (typeof value === 'object' && value !== null && !Array.isArray(value))
    return value as Record<string, unknown>
  throw invalid(`${place} must be a table of names and values; see docs/reference/mounts.md`)
}

const invalid = (message: string): ClustorError => new ClustorError('ERR_INVALID_ARGUMENT', message)
