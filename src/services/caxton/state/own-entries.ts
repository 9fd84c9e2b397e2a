/** Tells caxton's entries from foreign bytes. */
import { decodeEntry } from './codec.js'
import type { CodePart, Command } from './commands.js'

/** The payloads that this process proposes. */
export const ownPayloads = new WeakSet<Uint8Array>()

/** @returns null unless the payload is a piece of code or a list of commands. */
export function tryDecodeEntry(payload: Uint8Array): Command[] | CodePart | null {
  try {
    const entry = decodeEntry(payload)
    return Array.isArray(entry) && (entry as unknown[]).includes(null) ? null : entry
  } catch {
    return null
  }
}
