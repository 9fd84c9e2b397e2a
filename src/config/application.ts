/** The settings at the top of a file with mounts that describe the application, and not its node. */
import { ClustorError } from '../base/errors.js'

export interface ApplicationSettings {
  /** The application's script, from the working directory; null if any script may run the node. */
  readonly main: string | null
}

export const applicationSettingNames: readonly string[] = [
  'main',
] satisfies (keyof ApplicationSettings)[]

/** Separates them from the settings of the node. @throws ERR_INVALID_ARGUMENT */
export function splitApplicationSettings(
  { main, ...settings }: Readonly<Record<string, unknown>>,
  source: (name: string) => string,
): { readonly application: ApplicationSettings; readonly settings: Record<string, unknown> } {
  return { application: { main: readMain(main, source('main')) }, settings }
}

function readMain(value: unknown, source: string): string | null {
  if (value === undefined) return null
  if (typeof value === 'string' && value !== '') return value
  const message = `main in ${source} must be the path of the application's script, such as "server.js"`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { setting: 'main', source } })
}
