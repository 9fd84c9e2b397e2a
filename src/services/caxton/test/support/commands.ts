import { fileURLToPath } from 'node:url'
import { TestProcess, until as eventually } from 'clustor/testing'

export interface Ran {
  readonly code: number
  readonly stdout: string
  /** Both streams. */
  readonly output: string
}

/** Long enough that a stall of a busy machine moves no leader. */
export const electionTimeoutMs = 3_000

export const inPackage = (file: string): string =>
  fileURLToPath(new URL(`../../../${file}`, import.meta.url))

export async function attempt(
  command: readonly string[],
  env: NodeJS.ProcessEnv = {},
): Promise<Ran> {
  const { code, stdout, stderr } = await TestProcess.run(command, {
    env: { ...process.env, ...env },
  })
  return { code: code ?? 1, stdout, output: stdout + stderr }
}

/** @returns what it printed. @throws when it fails. */
export async function run(words: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
  const { code, stdout, output } = await attempt(words, env)
  if (code !== 0) throw new Error(`${words.join(' ')} ended with ${code}: ${output}`)
  return stdout.trim()
}

/** Looks until the text, the JSON or the error fits. */
export async function until(look: () => unknown, wanted = /^true$/): Promise<void> {
  const fits = async (): Promise<true> => {
    const seen = await Promise.resolve().then(look).catch(String)
    const text = typeof seen === 'string' ? seen : JSON.stringify(seen)
    if (wanted.test(text)) return true
    throw new Error(`it says ${text}`)
  }
  await eventually(fits, { what: `${wanted} from ${String(look)}`, timeoutMs: 300_000 })
}
