import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'

/** USER_HZ, the unit of CPU times in /proc. It is 100 on every processor that Node.js runs on. */
const ticksPerSecond = 100

/** CPU seconds that processes have used so far, all their threads together, from /proc. Ended processes count as 0. */
export function cpuSecondsOf(pids: readonly number[]): number {
  return sum(pids.map(cpuTicks)) / ticksPerSecond
}

/** Resident memory of processes in bytes, from /proc. */
export function residentBytesOf(pids: readonly number[]): number {
  return sum(pids.map(residentKilobytes)) * 1024
}

/** Open file descriptors of running processes, from /proc. */
export function descriptorCountOf(pids: readonly number[]): number {
  return sum(pids.map((pid) => readdirSync(`/proc/${pid}/fd`).length))
}

/** CPU seconds of this process and of its ended children. */
function ownCpuSeconds(): number {
  const [user = 0, system = 0, childUser = 0, childSystem = 0] = statTicks('self')
  return (user + system + childUser + childSystem) / ticksPerSecond
}

/** CPU seconds that all processes of the machine have used together since it started. */
function machineCpuSeconds(): number {
  const [line = ''] = read('/proc/stat').split('\n')
  // user nice system idle iowait irq softirq steal; idle and iowait are no use of a CPU.
  const ticks = line.split(/\s+/).slice(1, 9).map(Number)
  return sum(ticks.filter((_, position) => position !== 3 && position !== 4)) / ticksPerSecond
}

/** How busy the machine is with neither the servers nor the load: figures of a busy machine are worth little. */
export class OthersMeter {
  readonly #pids: readonly number[]
  readonly #startedAt = performance.now()
  readonly #before: number

  /** @param pids the server processes. */
  constructor(pids: readonly number[]) {
    this.#pids = pids
    this.#before = this.#seconds()
  }

  cores(): number {
    const elapsed = (performance.now() - this.#startedAt) / 1000
    return Math.max(0, (this.#seconds() - this.#before) / elapsed)
  }

  #seconds(): number {
    return machineCpuSeconds() - ownCpuSeconds() - cpuSecondsOf(this.#pids)
  }
}

/** Kills child processes and resolves when they have exited. */
export async function killChildren(children: readonly ChildProcess[]): Promise<void> {
  await Promise.all(
    children.map(async (child) => {
      if (child.exitCode !== null || child.signalCode !== null) return
      const exited = once(child, 'exit')
      child.kill('SIGKILL')
      await exited
    }),
  )
}

function cpuTicks(pid: number): number {
  const [user = 0, system = 0] = statTicks(String(pid))
  return user + system
}

// utime, stime, cutime, cstime: fields 14 to 17 of /proc/PID/stat. The name in field 2 may hold spaces, so count from its end.
function statTicks(pid: string): number[] {
  const [, fields = ''] = /\) (.*)$/s.exec(read(`/proc/${pid}/stat`)) ?? []
  return fields === '' ? [] : fields.split(' ').slice(11, 15).map(Number)
}

function residentKilobytes(pid: number): number {
  const [, kilobytes = '0'] = /^VmRSS:\s+(\d+) kB/m.exec(read(`/proc/${pid}/status`)) ?? []
  return Number(kilobytes)
}

function read(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)
