import type { Nodes } from '../nodes.js'
import { Violation } from '../violation.js'

/** Runs an offline command of `clustor`, which has no reason to fail.
 *  @returns its standard output. @throws Violation */
export async function succeed(nodes: Nodes, ...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await nodes.command(...words)
  if (code === 0) return stdout
  throw new Violation(`clustor ${words.join(' ')} exited with ${code}: ${stderr}${stdout}`.trim())
}

/** The first value of a numeric field in a command's JSON output. @throws Violation */
export function numberIn(json: string, field: string): number {
  const digits = new RegExp(`"${field}":(\\d+)`).exec(json)?.[1]
  if (digits === undefined) throw new Violation(`no ${field} in the output ${json}`)
  return Number(digits)
}
