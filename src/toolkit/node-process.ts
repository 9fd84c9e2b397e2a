import type { ChildProcess } from 'node:child_process'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readLines } from './read-lines.js'

const stopTimeoutMs = 5_000

/** Starts a node of a local cluster in its own process group, so that Ctrl-C reaches only the parent, which stops the nodes.
 *  The node should exit when its standard input closes: then it cannot outlive the parent.
 *  @param words the script and its arguments.
 *  @param onLine gets each line of the node's standard error. */
export function spawnNode(
  words: readonly string[],
  onLine: (line: string) => void,
  env: NodeJS.ProcessEnv = process.env,
): ChildProcess {
  const child = spawn(process.execPath, words, {
    stdio: ['pipe', 'ignore', 'pipe'],
    detached: true,
    env,
  })
  const relay = async (): Promise<void> => {
    for await (const line of readLines(child.stderr)) onLine(line)
  }
  relay().catch((error: unknown) => child.emit('error', error))
  return child
}

/** Whether a process has exited or was killed. */
export const hasExited = (child: ChildProcess): boolean =>
  child.exitCode !== null || child.signalCode !== null

/** Stops a node by closing its standard input or by a signal, and resolves when it has exited. After 5 s it gets SIGKILL. */
export async function stopNode(
  child: ChildProcess | null,
  how: 'stdin' | NodeJS.Signals,
): Promise<void> {
  if (child === null || hasExited(child)) return
  const exited = once(child, 'exit')
  if (how === 'stdin') child.stdin?.end()
  else child.kill(how)
  const forced = setTimeout(() => child.kill('SIGKILL'), stopTimeoutMs)
  await exited
  clearTimeout(forced)
}
