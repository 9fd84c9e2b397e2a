import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'

/** Processor seconds of a process and of all that it started, ended ones too. */
export function cpuSecondsOf(pid: number): number {
  return ownSeconds(pid) + childrenOf(pid).reduce((sum, child) => sum + cpuSecondsOf(child), 0)
}

/** Resident memory of a process and of all that it started. */
export function residentBytesOf(pid: number): number {
  const [, kibibytes = 0] = /^VmRSS:\s*(\d+)/m.exec(read(`/proc/${pid}/status`)) ?? []
  const own = Number(kibibytes) * 1024
  return childrenOf(pid).reduce((sum, child) => sum + residentBytesOf(child), own)
}

const childrenOf = (pid: number): number[] =>
  read(`/proc/${pid}/task/${pid}/children`).split(' ').filter(Boolean).map(Number)

/** utime, stime, cutime and cstime: the name before them may hold spaces, so they are counted from its end. */
function ownSeconds(pid: number): number {
  const [, fields = ''] = /\) (.*)$/s.exec(read(`/proc/${pid}/stat`)) ?? []
  const ticks = fields.split(' ').slice(11, 15).map(Number)
  return ticks.reduce((sum, value) => sum + value, 0) / ticksPerSecond
}

const ticksPerSecond = Number(execFileSync('getconf', ['CLK_TCK'], { encoding: 'utf8' }))

function read(file: string): string {
  try {
    return readFileSync(file, 'utf8')
  } catch {
    return ''
  }
}
