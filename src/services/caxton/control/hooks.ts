import { exec } from 'node:child_process'
import { promisify } from 'node:util'
import { CaxtonError } from '../base/errors.js'
import type { Settings } from '../config/settings.js'

export interface HookRequest {
  readonly hook: 'restart' | 'upgrade'
  readonly version?: string
  readonly dryRun?: boolean
}

const timeoutMs = 10 * 60_000

/** Runs an operator's command on this machine. A restart ends this process, so it is begun and not waited for.
 *  @throws when there is no such hook, its program is missing, or it fails. */
export async function runHook(settings: Settings, request: HookRequest): Promise<{ hook: string }> {
  const { hook, version = '' } = request
  const command = settings[`hooks.${hook}`]
  if (command === null || command === '') {
    throw new CaxtonError('ERR_NO_HOOK', 409, `${settings['node.id']} has no hook ${hook}`, {
      help: `set hooks.${hook} in its configuration to the command that does it`,
    })
  }
  const [program = ''] = command.trim().split(/\s+/)
  await shell(`command -v ${quote(program)}`).catch(() => {
    throw new CaxtonError('ERR_NO_HOOK', 409, `${settings['node.id']} has no program ${program}`, {
      help: `hooks.${hook} is \`${command}\``,
    })
  })
  if (request.dryRun === true) return { hook: command }
  const line = command
    .replaceAll('{version}', quote(version.replace(/^v/, '')))
    .replaceAll('{pid}', String(process.pid))
  if (hook === 'restart') {
    setTimeout(() => {
      shell(line).catch((error: unknown) => {
        console.error(`hooks.restart failed: ${(error as Error).message}`)
      })
    }, 200)
  } else {
    await shell(line)
  }
  return { hook: line }
}

const shell = (line: string): Promise<unknown> => promisify(exec)(line, { timeout: timeoutMs })
const quote = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`
