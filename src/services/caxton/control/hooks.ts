import { exec } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { CaxtonError } from '../base/errors.js'
import { settings as table } from '../config/settings.js'
import type { Settings } from '../config/settings.js'

export interface HookRequest {
  readonly hook: 'restart' | 'upgrade'
  readonly version?: string
  readonly dryRun?: boolean
}

/** A command, and another one that changes nothing and fails when the first would. */
interface Hook {
  readonly command: string
  readonly trial: string
}

export const hookTimeoutMs = 10 * 60_000
const packageFolder = fileURLToPath(new URL('../..', import.meta.url))

/** Runs an operator's command on this machine. A restart ends this process, so it is begun and not waited for.
 *  @throws ERR_HOOK when there is no such hook, or it fails. */
export async function runHook(
  settings: Settings,
  { hook, version = '', dryRun }: HookRequest,
): Promise<{ hook: string }> {
  const refuse = (reason: string): never => {
    throw new CaxtonError('ERR_HOOK', 409, `${settings['node.id']} cannot ${hook}: ${reason}`, {
      help: `put that right, or set hooks.${hook} in its configuration to a command that works there`,
    })
  }
  const { command, trial } =
    hookOf(settings[`hooks.${hook}`]) ?? refuse('it was installed neither by npm nor by dpkg')
  const line = (dryRun === true ? trial : command)
    .replaceAll('{version}', quote(version))
    .replaceAll('{pid}', String(process.pid))
  const run = (): Promise<unknown> =>
    inTurn(line).catch((error: unknown) => refuse((error as Error).message.trim()))
  if (hook === 'upgrade' || dryRun === true) await run()
  else
    setTimeout(() => {
      run().catch(console.error)
    }, 200)
  return { hook: line }
}

let running: Promise<unknown> = Promise.resolve()

/** A new leader repeats a hook that may still run, and two installations at once would ruin each other. */
function inTurn(line: string): Promise<unknown> {
  const ran = running.then(() => promisify(exec)(line, { timeout: hookTimeoutMs }))
  running = ran.catch(() => undefined)
  return ran
}

function hookOf(command: string | null): Hook | null {
  if (command === null) return installerOf(packageFolder)
  if (command === table['hooks.restart'].fallback) {
    // Only root may restart a unit; the unit of the package also starts a node again that has ended by itself.
    return {
      command: process.getuid?.() === 0 ? command : 'kill -TERM {pid}',
      trial: 'systemctl is-active caxton',
    }
  }
  return { command, trial: `command -v ${quote(command.trim().split(/\s+/)[0] ?? '')}` }
}

/** Installs another version the way that the package in this folder was installed. */
export function installerOf(folder: string): Hook | null {
  if (folder.startsWith('/usr/lib/caxton/')) {
    // The configuration belongs to the administrator, and nobody is there to answer a question about it.
    const command = `${process.getuid?.() === 0 ? '' : 'sudo -n '}apt-get install --yes --allow-downgrades -o Dpkg::Options::=--force-confold caxton={version}`
    return { command, trial: `${command} --simulate` }
  }
  const [, prefix, lib] = /^(.+?)(\/lib)?\/node_modules\/@clustor\/caxton\/$/.exec(folder) ?? []
  if (prefix === undefined) return null
  // A node that was started by `npm run --silent` would otherwise not hear why npm failed.
  const command = `npm install --loglevel warn ${lib === undefined ? '--save-exact' : '--global'} --prefix ${quote(prefix)} @clustor/caxton@{version}`
  return { command, trial: `test -w ${quote(folder)} && ${command} --dry-run` }
}

const quote = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`
