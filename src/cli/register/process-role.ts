/** Decides whether a process that has loaded `clustor/register` runs the node. Launchers, health checks and child processes load it too,
 *  because they inherit the flag or NODE_OPTIONS. */
import { realpathSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename, isAbsolute, join, resolve } from 'node:path'

import { packageRoot } from '../../native/package-files.js'

export type ProcessRole = { readonly kind: NodeRole } | Bystander

/** A process that does not run the node. */
interface Bystander {
  readonly kind: 'bystander'
  /** Completes "this process cannot open the mount, because". */
  readonly cause: string
}

/** A migrator runs the node of a stopped application, for one task. */
export type NodeRole = 'application' | 'migrator'

export interface ProcessFacts {
  /** See `scriptOf`. */
  readonly script: string | null
  readonly environment: NodeJS.ProcessEnv
  /** The setting of that name. */
  readonly main: string | null
  /** Absolute. */
  readonly dataDir: string
}

/** The process that runs a node sets this to its data directory, and its child processes inherit it. */
export const takenVariable = 'CLUSTOR_REGISTERED_DIRECTORY'

const toolName = /^(npm|npx|pnpm|pnpx|yarn|yarnpkg|corepack)(-cli|-[\d.]+)?(\.[cm]?js)?$/
const commandPath = join('dist', 'src', 'cli', 'main.js')
/** In its default mode, pm2 runs this script, which then loads that of `pm_exec_path`. */
const pm2Container = 'ProcessContainerFork.js'

/** @returns the script that a process runs; null for `--eval`, standard input or the REPL. */
export function scriptOf(argv: readonly string[], environment: NodeJS.ProcessEnv): string | null {
  const [, script = ''] = argv
  // Node.js makes the path of a script absolute, and leaves other arguments as they are.
  if (!isAbsolute(script)) return null
  return basename(script) === pm2Container ? (environment['pm_exec_path'] ?? script) : script
}

/** Whether it is a package manager or the `clustor` command. Those need no configuration file, and may open any file. */
export function isTool(script: string | null): boolean {
  if (script === null) return false
  if (toolName.test(basename(script))) return true
  const file = fileOf(script)
  if (file.endsWith(join('node_modules', 'clustor', commandPath))) return true
  return packageRoot !== null && file === fileOf(join(packageRoot, commandPath))
}

export function roleOf({ script, environment, main, dataDir }: ProcessFacts): ProcessRole {
  const migrator = environment['CLUSTOR_MIGRATOR'] ?? ''
  const runs = (path: string): boolean => script !== null && fileOf(script) === fileOf(path)
  if (environment[takenVariable] === dataDir) return childRole(main)
  if (migrator !== '' && runs(migrator)) return { kind: 'migrator' }
  if (main === null ? migrator === '' : runs(main)) return { kind: 'application' }
  const [setting, wanted] = migrator === '' ? ['main', main ?? ''] : ['CLUSTOR_MIGRATOR', migrator]
  return {
    kind: 'bystander',
    cause: `it runs ${script ?? 'no script'}, and ${setting} is ${resolve(wanted)}. Correct ${setting}, or name a separate migrator in CLUSTOR_MIGRATOR while the application is stopped`,
  }
}

/** Of a process that has inherited `takenVariable`. */
export function childRole(main: string | null): Bystander {
  const launcher =
    main === null
      ? "If that is a launcher, such as cross-env or tsx, set main in clustor.toml to the application's script. Otherwise use"
      : 'Use'
  return {
    kind: 'bystander',
    cause: `it is a child of the process that runs the node. ${launcher} a worker thread, or sqlClient`,
  }
}

/** As Node.js finds a script: it may be a link or a directory, or lack its extension. */
function fileOf(path: string): string {
  const absolute = resolve(path)
  try {
    return realpathSync(createRequire(absolute).resolve(absolute))
  } catch {
    return absolute
  }
}
