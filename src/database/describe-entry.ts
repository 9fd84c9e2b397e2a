/** The entries of a typed machine as JSON, for people. */
import { inspect } from 'node:util'

import { messageOf } from '../base/errors.js'
import { decodeReply } from '../machine/codec/replies.js'
import { newestRulesVersion } from '../machine/storage/rules.js'
import { callFormat, databaseFormat, decodeEntry, timeOf } from '../machine/entries/entries.js'
import type { Entry } from '../machine/entries/entries.js'
import { decodeCall } from './page-log/note.js'
import type { Note } from './page-log/note.js'
import { decodeDatabaseEntry } from './entries/recorded-entry.js'
import type { RecordedCall } from './entries/recorded-entry.js'
import type { TaskEntry } from './tasks/task-entry.js'

/** @returns null for the payload of another kind of machine. */
export function describeEntry(payload: Uint8Array): Record<string, unknown> | null {
  try {
    const time = new Date(timeOf(payload)).toISOString()
    if (payload[0] === callFormat) return { time, ...fieldsOfCall(decodeCall(payload)) }
    const entry =
      payload[0] === databaseFormat
        ? decodeDatabaseEntry(payload)
        : decodeEntry(payload, { storage: 'memory', rules: newestRulesVersion })
    return { time, ...fieldsOf(entry) }
  } catch {
    return null
  }
}

function fieldsOf(entry: Entry | RecordedCall | TaskEntry): Record<string, unknown> {
  switch (entry.kind) {
    case 'command': {
      const { name, input, key, fence } = entry
      return {
        command: name,
        input: asJson(input, new Set()),
        ...(key !== null && { idempotencyKey: key }),
        ...(fence > 0 && { fence }),
      }
    }
    case 'timer': {
      const { command, key } = entry.timer
      return { timer: command, ...(key.startsWith('=') && { key: key.slice(1) }) }
    }
    case 'activation':
      return { activation: entry.to }
    case 'recorded': {
      const { fired, key } = entry.effects ?? {}
      return fieldsOfCall({
        ...entry,
        key: key?.key,
        kind: fired === undefined ? 'command' : 'timer',
      })
    }
    case 'task':
      return entry.task.op === 'without-keys'
        ? { ...fieldsOf(decodeDatabaseEntry(entry.task.call)), foreignKeys: 'off' }
        : { task: asJson(entry.task, new Set()) }
    case 'verdict':
      return { verdict: entry.verdict }
    case 'check':
      return { check: 'results' }
  }
}

function fieldsOfCall(
  note: Omit<Note, 'writes'> & {
    readonly reply: Uint8Array
    readonly writes: Note['writes'] | RecordedCall['writes']
  },
): Record<string, unknown> {
  const { name, kind = 'command', key, areKeysOff, reply, writes } = note
  const call = {
    [kind]: name,
    ...(typeof key === 'string' && { idempotencyKey: key }),
    ...(areKeysOff === true && { foreignKeys: 'off' }),
    writes:
      writes?.map(({ statement, outcome, values }) => ({
        statement,
        parameters: asJson(values, new Set()),
        ...(outcome !== null && (outcome < 0 ? { errorCode: -outcome } : { changes: outcome })),
      })) ?? null,
  }
  try {
    return { ...call, result: asJson(decodeReply(reply, name), new Set()) }
  } catch (error) {
    return { ...call, error: messageOf(error) }
  }
}

/** What JSON lacks becomes text, or a list. An object that came before is not repeated: it may be part of a cycle. */
function asJson(value: unknown, seen: Set<object>): unknown {
  if (typeof value === 'bigint') return inspect(value)
  if (typeof value === 'number' && !Number.isFinite(value)) return inspect(value)
  if (typeof value !== 'object' || value === null || value instanceof Date) return value
  if (value instanceof Uint8Array) return { base64: Buffer.from(value).toString('base64') }
  if (value instanceof ArrayBuffer) return asJson(new Uint8Array(value), seen)
  if (seen.has(value)) return '[repeated]'
  seen.add(value)
  if (Symbol.iterator in value) {
    return Array.from(value as Iterable<unknown>, (item) => asJson(item, seen))
  }
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, asJson(item, seen)]))
}
