import { jsonLine } from 'clustor/service'

export const logLevels = ['trace', 'debug', 'info', 'warn', 'error'] as const
export type LogLevel = (typeof logLevels)[number]

type Write = (fields: object, message: string) => void

/** One JSON object a line: timestamp, level, target, message, fields. */
export class Logger {
  readonly trace: Write
  readonly debug: Write
  readonly info: Write
  readonly warn: Write
  readonly error: Write
  readonly isTracing: boolean

  /** @param target what the lines are about, such as craton_consensus. */
  constructor(
    target: string,
    level: LogLevel,
    write = (line: string): unknown => process.stderr.write(line),
  ) {
    const to = (own: LogLevel): Write => {
      if (logLevels.indexOf(own) < logLevels.indexOf(level)) return () => undefined
      return (fields, message) => {
        const timestamp = new Date().toISOString()
        write(`${jsonLine({ timestamp, level: own.toUpperCase(), target, message, fields })}\n`)
      }
    }
    this.isTracing = level === 'trace'
    this.trace = to('trace')
    this.debug = to('debug')
    this.info = to('info')
    this.warn = to('warn')
    this.error = to('error')
  }
}
