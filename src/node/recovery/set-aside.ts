import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import { diskFiles } from '../../snapshot/files.js'
import { nodeFileNames } from '../members/node-file.js'

/** Puts the partitions of a node that is not running aside, and who it was, so that it joins its cluster anew. Nothing is removed.
 *  @returns the directory in which everything is, `damaged-<ms>`. */
export async function setAside(dataDir: string): Promise<string> {
  const aside = path.join(dataDir, `damaged-${Date.now()}`)
  await diskFiles.makeDirectory(aside)
  const names = await readdir(dataDir)
  const logs = names.filter((name) => existsSync(path.join(dataDir, name, 'identity.json')))
  // Who it was goes last: after a crash in between it is still known that these files are nobody's any more.
  for (const name of [...logs, 'restored.json', nodeFileNames.copy, nodeFileNames.original]) {
    if (names.includes(name)) await diskFiles.move(path.join(dataDir, name), path.join(aside, name))
  }
  return aside
}

/** Finds out that the data of this node count no more: the cluster was recovered by force without it, or a log of it was lost, and with
 *  that log what it had voted and acknowledged. */
export class LeftBehind {
  /** Resolves with the reason when that is so. */
  readonly seen: Promise<ClustorError>
  #resolve: (reason: ClustorError) => void = () => undefined

  constructor() {
    this.seen = new Promise((resolve) => {
      this.#resolve = resolve
    })
  }

  declare(reason: ClustorError): void {
    this.#resolve(reason)
  }

  /** To be told every problem with another node.
   *  @param wasReplaced whether the log of a partition was replaced on purpose: who has not heard of it yet will. */
  note(
    problem: ClustorError,
    self: ReplicaId,
    wasReplaced: (partition: string) => boolean = () => false,
  ): void {
    for (let error: unknown = problem; error instanceof ClustorError; error = error.cause) {
      const isExpected =
        error.code === 'ERR_REPLICA_REPLACED' && wasReplaced(String(error.fields['partition']))
      if (error.fields['replica'] === self && isFinal(error) && !isExpected) this.#resolve(error)
    }
  }
}

/** A log that is older than the known one may be an old copy that somebody put back by mistake: the newer one may be found. */
export function isFinal({ code, fields }: ClustorError): boolean {
  if (code === 'ERR_EPOCH_MISMATCH' || code === 'ERR_LOG_ROLLED_BACK') return true
  return code === 'ERR_REPLICA_REPLACED' && Number(fields['incarnation']) > Number(fields['known'])
}
