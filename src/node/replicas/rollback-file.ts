/** `rollback.json` in the directory of a partition that was rolled back, until a majority has the new history
 *  (docs/reference/data-directory.md). */
import { join } from 'node:path'

import { ClustorError, messageOf } from '../../base/errors.js'
import { readCount, readList, readRecord } from '../../control-plane/known-member.js'
import { parseCheckedJson, toCheckedJson } from '../../os/checked-json.js'
import { isPresent } from '../../os/is-present.js'
import { diskFiles } from '../../snapshot/files.js'

/** Where a copy of the abandoned history ends. */
export interface HistoryEnd {
  readonly epoch: number
  readonly lastIndex: number
  /** Null for a backup, whose entries are all committed. */
  readonly lastTerm: number | null
}

export interface PendingRollback {
  /** The new epoch. */
  readonly epoch: number
  /** The entry from which the replica is the only voter. */
  readonly index: number
  /** What the operator has agreed to abandon; null once the old epoch is fenced. */
  readonly abandons: readonly HistoryEnd[] | null
}

const pathIn = (directory: string): string => join(directory, 'rollback.json')

export const hasRollbackFile = (directory: string): boolean => isPresent(pathIn(directory))

export const writeRollbackFile = (directory: string, rollback: PendingRollback): Promise<void> =>
  diskFiles.replace(pathIn(directory), toCheckedJson({ format: 1, ...rollback }))

export const removeRollbackFile = (directory: string): Promise<void> =>
  diskFiles.remove(pathIn(directory))

/** @returns null without the file. @throws ERR_LOG_CORRUPT; what the file system says. */
export async function readRollbackFile(directory: string): Promise<PendingRollback | null> {
  const path = pathIn(directory)
  const bytes = await diskFiles.read(path)
  if (bytes === null) return null
  try {
    const { epoch, index, abandons } = readRecord(parseCheckedJson(bytes.toString()))
    return {
      epoch: readCount(epoch, 'epoch'),
      index: readCount(index, 'index'),
      abandons: abandons === null ? null : readHistoryEnds(abandons),
    }
  } catch (cause) {
    const message = `${path} is corrupt (${messageOf(cause)})`
    throw new ClustorError('ERR_LOG_CORRUPT', message, { cause, fields: { path } })
  }
}

export const readHistoryEnds = (value: unknown): HistoryEnd[] =>
  readList(value).map((each) => {
    const { epoch, lastIndex, lastTerm } = readRecord(each)
    return {
      epoch: readCount(epoch, 'epoch'),
      lastIndex: readCount(lastIndex, 'lastIndex'),
      lastTerm: lastTerm === null ? null : readCount(lastTerm, 'lastTerm'),
    }
  })
