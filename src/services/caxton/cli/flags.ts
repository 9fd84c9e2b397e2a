import { InvalidArgumentError } from 'commander'
import { durationMs } from '../config/config.js'
import { electionTimeoutRange, isElectionTimeout } from '../config/elections.js'

export function readCount(text: string): number {
  if (/^[1-9]\d*$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be a whole number from 1 on.')
}

/** @returns bytes. */
export function readMemory(text: string): number {
  const megabytes = Number(/^(\d+) ?M(i?B)?$/i.exec(text)?.[1])
  if (megabytes >= 1 && megabytes <= 2_000) return megabytes * 1024 * 1024
  throw new InvalidArgumentError('It must be from 1MB to 2000MB.')
}

export const readList = (text: string): string[] => text.split(',').map((item) => item.trim())

export function readDurationMs(text: string): number {
  const ms = durationMs(text)
  if (ms !== null) return ms
  throw new InvalidArgumentError('It must be a duration such as 30s or 10m.')
}

export function readElectionTimeoutMs(text: string): number {
  const ms = durationMs(text)
  if (ms !== null && isElectionTimeout(ms)) return ms
  throw new InvalidArgumentError(`It must be ${electionTimeoutRange}.`)
}

/** The first of three ports in a row. */
export function readPort(text: string): number {
  if (/^\d+$/.test(text) && Number(text) <= 65_533) return Number(text)
  throw new InvalidArgumentError('It must be a port, or 0 for any free one.')
}
