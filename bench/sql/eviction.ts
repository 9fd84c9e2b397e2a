/** Keeps databases out of the system's page cache, as if they were much larger than the memory. */
import { execFile } from 'node:child_process'
import { readdir } from 'node:fs/promises'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import { messageOf } from '../../src/base/errors.js'
import { ClustorError } from '../../src/client.js'

const intervalMs = 1_000

/** Runs a load, and meanwhile keeps evicting all database files below a directory. */
export async function whileEvicting<Result>(
  directory: string,
  run: () => Promise<Result>,
): Promise<Result> {
  const files = (await readdir(directory, { recursive: true }))
    .filter((name) => path.basename(name) === 'state.db')
    .map((name) => path.join(directory, name))
  const evictAll = async (): Promise<void> => {
    for (const file of files) await evict(file)
  }
  await evictAll()
  const running = run()
  const ended = Promise.allSettled([running]).then(() => true)
  while (!(await Promise.race([ended, pause(intervalMs, false)]))) await evictAll()
  return await running
}

/** Node.js has no call for this. */
export async function evict(file: string): Promise<void> {
  try {
    await promisify(execFile)('dd', [`if=${file}`, 'iflag=nocache', 'count=0'])
  } catch (cause) {
    const message = `the load uncached cannot evict ${file} from the page cache; it needs GNU dd on the PATH (${messageOf(cause)})`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { cause })
  }
}
