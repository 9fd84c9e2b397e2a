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
}

const failoverLimitsMs = { min: 500, usual: 5_000, max: 60 * 60_000 }

export const applicationSettingNames: readonly string[] = [
  'main',
  'standby',
  'failoverMs',
] satisfies (keyof ApplicationSettings)[]

/** Separates them from the settings of the node. @throws ERR_INVALID_ARGUMENT */
export function splitApplicationSettings(
  { main, standby = false, failoverMs, ...settings }: Readonly<Record<string, unknown>>,
  source: (name: string) => string,
): { readonly application: ApplicationSettings; readonly settings: Record<string, unknown> } {
  if (typeof standby !== 'boolean')
    throw invalid('standby', source('standby'), 'must be true or false')
  const application = {
    main: readMain(main, source('main')),
    standby,
    failoverMs: readFailoverMs(failoverMs, source('failoverMs')),
  }
  return { application, settings }
}

function readFailoverMs(value: unknown, source: string): number {
  const { min, usual, max } = failoverLimitsMs
  const durationMs = typeof value === 'string' ? parseDuration(value) : (value ?? usual)
  if (typeof durationMs === 'number' && durationMs >= min && durationMs <= max) return durationMs
  throw invalid('failoverMs', source, 'must be a duration from "500ms" to "1h", such as "5s"')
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
