import { mkdir, mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { ClustorError, messageOf } from '../src/base/errors.js'

/** Creates an empty directory for a benchmark's files below the one that `--dir` names.
 *  @throws ERR_NOT_WRITABLE */
export async function makeWorkDirectory(parent: string): Promise<string> {
  try {
    await mkdir(parent, { recursive: true })
    return await mkdtemp(join(parent, 'clustor-bench-'))
  } catch (cause) {
    const message = `cannot create files in ${JSON.stringify(parent)} (${messageOf(cause)}); set --dir to a writable directory`
    throw new ClustorError('ERR_NOT_WRITABLE', message, { cause, fields: { path: parent } })
  }
}
