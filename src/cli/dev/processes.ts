import { readFileSync, readdirSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'

/** How long a process may take to end before it is killed, and how often one looks. */
const endMsMax = 5_000
const lookMs = 25

/** Processes of this machine that were started with one of the arguments, by what /proc says. None where there is no /proc. */
export function processesWith(anyOf: readonly string[]): number[] {
  return readNames('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .filter((pid) => argumentsOf(pid).some((argument) => anyOf.includes(argument)))
}

/** Asks a process to end, kills it when it does not, and resolves when it is gone. */
export async function endProcess(pid: number): Promise<void> {
  const killAt = performance.now() + endMsMax
  for (let signal: NodeJS.Signals | 0 = 'SIGTERM'; send(pid, signal);) {
    await delay(lookMs)
    signal = performance.now() < killAt ? 0 : 'SIGKILL'
  }
}

/** @returns whether there is such a process. */
function send(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal)
  } catch {
    return false
  }
}

function argumentsOf(pid: number): readonly string[] {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
  } catch {
    // It ended meanwhile.
    return []
  }
}

function readNames(directory: string): readonly string[] {
  try {
    return readdirSync(directory)
  } catch {
    return []
  }
}
