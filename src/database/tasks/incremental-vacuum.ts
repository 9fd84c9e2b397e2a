/** Shrinks the database of a page log in small writes, between which other writes run. */
import { ClustorError } from '../../base/errors.js'
import type { ReplicaFile } from '../../sqlite/file/replica-file.js'
import { vacuumRequestBytes } from './sql-operation.js'
import type { DatabaseSpace } from './sql-operation.js'
import type { VacuumTask } from './task-entry.js'

/** One write moves at most so much, which takes a few milliseconds and hardly any disk space. */
const stepBytes = 512 * 1024
const stepCountMax = vacuumRequestBytes / stepBytes

const spaceSql = `
  SELECT page_count * page_size AS bytes, freelist_count * page_size AS freeBytes, page_size AS pageBytes, auto_vacuum AS mode
  FROM pragma_page_count, pragma_freelist_count, pragma_page_size, pragma_auto_vacuum`

/** Measures the last commit. */
export function measureSpace({ open, logsPages }: ReplicaFile): DatabaseSpace {
  const row = open.database.ownQuery(spaceSql).get() as Record<string, number | bigint>
  return {
    bytes: Number(row['bytes']),
    freeBytes: Number(row['freeBytes']),
    pageBytes: Number(row['pageBytes']),
    isIncremental: Number(row['mode']) !== 0,
    logsPages,
  }
}

/** Frees some pages. @param run commits a task. @returns what is left. @throws ERR_INVALID_ARGUMENT; as `run`. */
export async function vacuumIncrementally(
  file: ReplicaFile,
  run: (task: VacuumTask) => Promise<unknown>,
): Promise<DatabaseSpace> {
  for (let stepCount = 0; ; stepCount++) {
    const space = measureSpace(file)
    if (!space.logsPages || !space.isIncremental) {
      const message =
        'an incremental vacuum needs a page log and a file with auto_vacuum; run clustor sql vacuum --enable-incremental once'
      throw new ClustorError('ERR_INVALID_ARGUMENT', message)
    }
    if (space.freeBytes === 0 || stepCount === stepCountMax) return space
    await run({ op: 'vacuum', pageCount: stepBytes / space.pageBytes })
  }
}
