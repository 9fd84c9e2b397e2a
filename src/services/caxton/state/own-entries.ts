/** Tells caxton's entries from foreign bytes. */
import { isRecord } from '../base/json.js'
import { decodeEntry } from './codec.js'
import type { CodePart, Command } from './commands.js'

/** The payloads that this process proposes. */
export const ownPayloads = new WeakSet<Uint8Array>()

/** @returns null unless the payload is a piece of code or a list of commands. */
export function tryDecodeEntry(payload: Uint8Array): Command[] | CodePart | null {
  try {
    const entry = decodeEntry(payload)
    if (!Array.isArray(entry)) return entry
    return (entry as unknown[]).includes(null) ? null : entry.filter(isApplicable)
  } catch {
    return null
  }
}

/** The list through which a command of each kind iterates. */
const listFields = new Map<unknown, string>([
  ['send', 'messages'],
  ['replay', 'messages'],
  ['deploy', 'agents'],
  ['remove', 'agents'],
  ['want', 'agents'],
  ['place', 'moves'],
])

const format3Kinds = new Set<unknown>(['record', 'park', 'signal', 'cancel', 'spread'])

/** Foreign JSON may be a list of anything, or have a `kind` of its own. */
function isApplicable(command: unknown): boolean {
  if (!isRecord(command)) return false
  if (command.kind === 'node') return isRecord(command.node)
  // Foreign entries predate these commands, and had no effect.
  if (format3Kinds.has(command.kind)) return command.format === 3
  if (command.kind === 'discard' || command.kind === 'start-records') return command.format === 4
  const field = listFields.get(command.kind)
  return field === undefined || Array.isArray(command[field])
}
