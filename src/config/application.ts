/** The settings at the top of a file with mounts that describe the application, and not its node. */
import { ClustorError } from '../base/errors.js'
import { parseDuration } from './units.js'

export interface ApplicationSettings {
  /** The application's script, from the working directory; null if any script may run the node. */
  readonly main: string | null
  /** Whether only one node runs the application, and another starts it when that one fails. */
  readonly standby: boolean
  /** For how long the active application may be silent before a standby takes over. */
  readonly failoverMs: number
  /** For how long the active application's event loop may be blocked before its process is ended; 0 for no limit. */
  readonly blockedMsMax: number
  /** Whether a separate migrator replaces the active application before its first write. */
  readonly migratorTakesOver: boolean
}

const failoverLimitsMs = { min: 500, usual: 5_000, max: 60 * 60_000 }
/** The application reports twice a second that it runs. */
const blockedMsMin = 2_000

export const applicationSettingNames: readonly string[] = [
  'main',
  'standby',
  'failoverMs',
  'blockedMsMax',
  'migratorTakesOver',
] satisfies (keyof ApplicationSettings)[]

/** Separates them from the settings of the node. @throws ERR_INVALID_ARGUMENT */
export function splitApplicationSettings(
  {
    main,
    standby = false,
    failoverMs,
    blockedMsMax = 0,
    migratorTakesOver = false,
    ...settings
  }: Readonly<Record<string, unknown>>,
  source: (name: string) => string,
): { readonly application: ApplicationSettings; readonly settings: Record<string, unknown> } {
  if (typeof standby !== 'boolean')
    throw invalid('standby', source('standby'), 'must be true or false')
  const application = {
    main: readMain(main, source('main')),
    standby,
    failoverMs: readFailoverMs(failoverMs, source('failoverMs')),
    blockedMsMax: readBlockedMsMax(blockedMsMax, standby, source('blockedMsMax')),
    migratorTakesOver: readTakesOver(migratorTakesOver, standby, source('migratorTakesOver')),
  }
  return { application, settings }
}

function readFailoverMs(value: unknown, source: string): number {
  const { min, usual, max } = failoverLimitsMs
  const durationMs = typeof value === 'string' ? parseDuration(value) : (value ?? usual)
  if (typeof durationMs === 'number' && durationMs >= min && durationMs <= max) return durationMs
  throw invalid('failoverMs', source, 'must be a duration from "500ms" to "1h", such as "5s"')
}

function readBlockedMsMax(value: unknown, standby: boolean, source: string): number {
  const durationMs = typeof value === 'string' ? parseDuration(value) : value
  if (durationMs === 0) return 0
  if (typeof durationMs !== 'number' || !(durationMs >= blockedMsMin))
    throw invalid(
      'blockedMsMax',
      source,
      'must be 0, or a duration of at least "2s", such as "1min"',
    )
  if (!standby) throw invalid('blockedMsMax', source, 'needs standby = true')
  return durationMs
}

function readTakesOver(value: unknown, standby: boolean, source: string): boolean {
  if (typeof value !== 'boolean')
    throw invalid('migratorTakesOver', source, 'must be true or false')
  if (value && !standby) throw invalid('migratorTakesOver', source, 'needs standby = true')
  return value
}

function readMain(value: unknown, source: string): string | null {
  if (value === undefined) return null
  if (typeof value === 'string' && value !== '') return value
  throw invalid('main', source, `must be the path of the application's script, such as "server.js"`)
}

const invalid = (setting: string, source: string, rule: string): ClustorError =>
  new ClustorError('ERR_INVALID_ARGUMENT', `${setting} in ${source} ${rule}`, {
    fields: { setting, source },
  })
