import { readFileSync } from 'node:fs'
import path from 'node:path'

/** The owner that a log's `identity.json` names. A field is null if the file does not say. */
export interface RecordedOwner {
  readonly cluster: string | null
  readonly partition: string | null
  readonly replica: number | null
}

/** It never throws: the directory may have no log, and opening a damaged one finds out what is wrong. */
export function recordedOwnerOf(directory: string): RecordedOwner {
  try {
    const text = readFileSync(path.join(directory, 'identity.json'), 'utf8')
    const { cluster, partition, replica } = JSON.parse(text) as Record<string, unknown>
    return {
      cluster: typeof cluster === 'string' ? cluster : null,
      partition: typeof partition === 'string' ? partition : null,
      replica: Number.isInteger(Number(replica ?? NaN)) ? Number(replica) : null,
    }
  } catch {
    return { cluster: null, partition: null, replica: null }
  }
}
