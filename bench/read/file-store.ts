import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { replayBatchBytes, type EntryGroups, type ReadStore } from './store.js'

/** Payloads of one size back to back, without frames or checksums. Like the log, it reads into new buffers without blocking. */
export async function openFileStore(
  directory: string,
  payloadBytes: number,
  groups: EntryGroups,
): Promise<ReadStore> {
  const file = await open(join(directory, 'file'), 'w+')
  try {
    for (const group of groups) {
      await file.writeFile(Buffer.concat(group.map(({ payload }) => payload)))
    }
    await file.datasync()
  } catch (error) {
    await file.close()
    throw error
  }
  const read = async (index: number, count: number): Promise<Buffer> => {
    const buffer = Buffer.allocUnsafeSlow(count * payloadBytes)
    const { bytesRead } = await file.read(buffer, 0, buffer.length, (index - 1) * payloadBytes)
    return buffer.subarray(0, bytesRead)
  }
  const batchCount = Math.ceil(replayBatchBytes / payloadBytes)
  return {
    replay: async (visit) => {
      for (let index = 1; ; index += batchCount) {
        const batch = await read(index, batchCount)
        if (batch.length === 0) return
        for (let offset = 0; offset < batch.length; offset += payloadBytes) {
          if (!visit(batch.subarray(offset, offset + payloadBytes))) return
        }
      }
    },
    get: (index) => read(index, 1),
    close: () => file.close(),
  }
}
