import { execFile } from 'node:child_process'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

export interface Ran {
  readonly code: number
  readonly stdout: string
  /** Both streams. */
  readonly output: string
}

export const inPackage = (file: string): string =>
  fileURLToPath(new URL(`../../../${file}`, import.meta.url))

export const attempt = (
  [program = '', ...words]: readonly string[],
  env: NodeJS.ProcessEnv = {},
): Promise<Ran> =>
  new Promise((resolve) => {
    execFile(program, words, { env: { ...process.env, ...env } }, (error, stdout, stderr) => {
      resolve({
        code: error === null ? 0 : Number(error.code ?? 1),
        stdout,
        output: stdout + stderr,
      })
    })
  })

/** @returns what it printed. @throws when it fails. */
export async function run(words: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
  const { code, stdout, output } = await attempt(words, env)
  if (code !== 0) throw new Error(`${words.join(' ')} ended with ${code}: ${output}`)
  return stdout.trim()
}

/** Looks until the text, the JSON or the error fits. */
export async function until(look: () => unknown, wanted = /^true$/): Promise<void> {
  const end = Date.now() + 300_000
  for (;;) {
    const seen = await Promise.resolve().then(look).catch(String)
    const text = typeof seen === 'string' ? seen : JSON.stringify(seen)
    if (wanted.test(text)) return
    if (Date.now() > end) throw new Error(`${String(look)} still says ${text}, not ${wanted}`)
    await pause(200)
  }
}
