/** A JSON file with a checksum that no other node can supply, and that is therefore written twice. */
import { existsSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'

import { ClustorError } from '../../base/errors.js'
import { parseCheckedJson } from '../../os/checked-json.js'
import { replaceFile } from '../../os/replace-file.js'
import { makingRoom } from '../../snapshot/disk-error.js'
import type { Volume } from '../common/volume.js'

export interface TwinFiles {
  readonly file: string
  readonly copy: string
}

/** Replaces both, durably. @throws what the file system says. */
export async function writeTwins(
  volume: Volume,
  { file, copy }: TwinFiles,
  text: string,
): Promise<void> {
  const copied = writeCopy(copy, text)
  await makingRoom(
    () => replaceFile(file, text),
    () => volume.shrink(),
  ).finally(() => copied)
}

/** Makes both equal. The file counts unless it is corrupt, or is missing although it `isExpected`.
 *  @returns the text that counts; null if there is none. @throws what the file system says. */
export async function repairTwins(
  { file, copy }: TwinFiles,
  isExpected: () => boolean,
  onProblem: (error: ClustorError) => void,
): Promise<string | null> {
  // The file may be newer than its copy, so an error that can pass, such as a wrong permission, must not replace it.
  const [found, foundCopy] = await Promise.all([
    readUnless(file, ['ENOENT', 'EIO']),
    readUnless(copy).catch(() => null),
  ])
  const text = ifIntact(found)
  const copyText = foundCopy === found ? text : ifIntact(foundCopy)
  if (text !== null && text !== copyText) await writeCopy(copy, text)
  if (text !== null || copyText === null || !(existsSync(file) || isExpected())) return text
  await replaceFile(file, copyText)
  const message = `${file} was corrupt or missing, and was restored from ${copy}. Check this machine's disk`
  onProblem(new ClustorError('ERR_LOG_CORRUPT', message, { fields: { path: file } }))
  return copyText
}

/** The copy is only a spare, and the next start writes it again: its failure must not stop a node on a full disk. */
const writeCopy = (copy: string, text: string): Promise<void> =>
  replaceFile(copy, text).catch(() => rm(copy, { force: true }).catch(() => undefined))

/** Null for a file that cannot be read with one of these errors. */
async function readUnless(file: string, errors: readonly string[] = []): Promise<string | null> {
  try {
    return await readFile(file, 'utf8')
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === undefined || errors.includes(code)) return null
    throw error
  }
}

/** Null for a text that fails its checksum. */
function ifIntact(text: string | null): string | null {
  try {
    if (text !== null) parseCheckedJson(text)
    return text
  } catch {
    return null
  }
}
