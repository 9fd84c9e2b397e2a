// A copy of an embedded database gets a key of its own when it is first opened, so that the old key goes with the old files.
import { constants, existsSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { decrypt } from '../keys/cipher.js'
import { EncryptedFiles } from './encrypted-files.js'
import { copiedName } from './messages.js'

const chunkBytes = 1024 * 1024

/** Turns the copied files in a directory, if it has any, into its database. */
export function adoptCopy(directory: string, tenantKey: Buffer, key: Buffer): void {
  const copied = path.join(directory, copiedName)
  if (!existsSync(copied)) return
  // The original has no `state` if it was damaged, or could not be synced.
  if (!existsSync(path.join(copied, 'state'))) throw new Error('the copied tables are damaged')
  const oldKey = decrypt(tenantKey, readFileSync(path.join(copied, 'key')))
  const source = EncryptedFiles.at(path.join(copied, 'data'), oldKey)
  copyFolder(source, EncryptedFiles.at(path.join(directory, 'data'), key), '/')
  rmSync(copied, { recursive: true })
}

function copyFolder(source: EncryptedFiles, target: EncryptedFiles, folder: string): void {
  target.mkdir(folder, { mode: 0o700 })
  const chunk = Buffer.allocUnsafe(chunkBytes)
  for (const entry of source.readdir(folder).filter((name) => name !== '.' && name !== '..')) {
    const name = path.join(folder, entry)
    const { mode, size } = source.lstat(name)
    if ((mode & constants.S_IFDIR) !== 0) {
      copyFolder(source, target, name)
      continue
    }
    target.writeFile(name, '', { mode: 0o600 })
    const [from, to] = [source.open(name), target.open(name)]
    for (let offset = 0; offset < size; offset += chunkBytes)
      target.write(to, chunk, 0, source.read(from, chunk, 0, chunkBytes, offset), offset)
    source.close(from)
    target.close(to)
    source.unlink(name)
  }
}
