import { formatTable } from 'clustor/service'
import type { Command } from 'commander'
import { CaxtonError } from '../base/errors.js'
import { ApiError } from './api-client.js'

/** Prints rows under their headings, in columns as wide as they need. */
export function printTable(
  headings: readonly string[],
  rows: readonly (readonly unknown[])[],
): void {
  console.log(formatTable([headings, ...rows.map((row) => row.map(text))], 4))
}

/** A node that did not answer when all were asked. */
export interface Silent {
  readonly node: string
  readonly reason: string
}

/** Names those who did not answer, on standard error: tables stay tables. */
export function printSilent(silent: readonly Silent[]): void {
  for (const { node, reason } of silent)
    console.error(`missing: ${reason.startsWith(`${node} `) ? reason : `${node}: ${reason}`}`)
}

/** With --json what the API answered, else what a person reads. An answer that lacks a node makes the exit code 1. */
export function print<Answer>(
  command: Command,
  answer: Answer,
  show: (answer: Answer) => void,
): void {
  if (((answer as { silent?: readonly Silent[] }).silent?.length ?? 0) > 0) process.exitCode = 1
  if (command.optsWithGlobals<{ json?: boolean }>().json === true) {
    console.log(JSON.stringify(answer, null, 2))
  } else {
    show(answer)
  }
}

function text(cell: unknown): string {
  if (cell === null || cell === undefined) return '-'
  return typeof cell === 'string' ? cell : JSON.stringify(cell)
}

/** What a command that failed prints. An error without a code is a defect, and gets its stack. */
export function describeFailure(error: unknown): string {
  const { code, message, stack } = error as NodeJS.ErrnoException
  if (code === undefined) return stack ?? message
  const help = error instanceof ApiError || error instanceof CaxtonError ? error.help : null
  return help === null ? `error: ${message}` : `error: ${message}\nhelp: ${help}`
}

const minuteMs = 60_000

/** `450ms`, `12.3s`, `5m 10s`, `23h 45m`, `25 days`. */
export function duration(ms: number): string {
  if (ms < 1_000) return `${Number(ms.toFixed(ms < 10 ? 1 : 0))}ms`
  if (ms < minuteMs) return `${Number((ms / 1_000).toFixed(1))}s`
  const minutes = Math.floor(ms / minuteMs)
  if (minutes < 60) return `${minutes}m ${Math.floor((ms % minuteMs) / 1_000)}s`
  const hours = Math.floor(minutes / 60)
  return hours < 48 ? `${hours}h ${minutes % 60}m` : `${Math.floor(hours / 24)} days`
}

/** `7.2GB`, `5MB`. */
export function size(bytes: number): string {
  const units = ['B', 'KB', 'MB', 'GB', 'TB']
  const unit = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), units.length - 1)
  const value = bytes / 1024 ** unit
  return `${value >= 100 || unit === 0 ? Math.round(value) : Number(value.toFixed(1))}${units[unit]}`
}
