import { readFileSync } from 'node:fs'
import { rename, writeFile } from 'node:fs/promises'
import path from 'node:path'

/** `meta/state.json`: what a data directory belongs to, and the last signed word on its log. */
export interface Identity {
  readonly format: 1
  readonly version: string
  readonly cluster_name: string
  readonly node_id: number
  /** Where this node's API is, for commands on the same machine. */
  readonly api_address: string
  /** The public key of the log. */
  readonly log_key: string
  /** The signed checkpoint of what was synced last. */
  readonly checkpoint: string
  /** The last entry of the replicated log that these files hold. */
  readonly commit_index: number
  /** The engine's epoch in which the checkpoint was signed; absent in a file of an earlier release. */
  readonly epoch?: number
  /** The open feature gates, for the commands that read this directory. */
  readonly gates?: readonly string[]
}

const fileOf = (directory: string): string => path.join(directory, 'meta', 'state.json')

/** @returns null when there is none. */
export function readIdentity(directory: string): Identity | null {
  try {
    return JSON.parse(readFileSync(fileOf(directory), 'utf8')) as Identity
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
}

export async function writeIdentity(directory: string, identity: Identity): Promise<void> {
  const file = fileOf(directory)
  await writeFile(`${file}.new`, `${JSON.stringify(identity, null, 2)}\n`, { flush: true })
  await rename(`${file}.new`, file)
}
