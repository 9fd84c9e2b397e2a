/** Where backups are kept: a directory, or a bucket of an S3-compatible server. Keys are paths with slashes. */
import { ClustorError } from '../../base/errors.js'
import { bucketRemedy, openBucket } from './bucket-archive.js'
import { DirectoryArchive } from './directory-archive.js'

/** Objects by key. An object is there as a whole or not at all. Every call may fail with ERR_BACKUP_UNAVAILABLE. */
export interface Archive {
  /** Stores an object atomically, replacing any object with the same key. */
  put(key: string, bytes: Uint8Array, signal?: AbortSignal): Promise<void>
  /** Null when there is no such object. */
  get(key: string, signal?: AbortSignal): Promise<Buffer | null>
  /** All keys that begin with a prefix, in order. `onSize` is told the bytes of each object. */
  list(
    prefix: string,
    signal?: AbortSignal,
    onSize?: (key: string, bytes: number) => void,
  ): Promise<readonly string[]>
  /** Succeeds if there is no such object. */
  remove(key: string, signal?: AbortSignal): Promise<void>
}

/** Opens `s3://bucket/prefix?endpoint=URL&region=NAME`, or a directory. Credentials of a bucket come from the surroundings, as for
 *  every program of AWS.
 *  @throws ERR_INVALID_ARGUMENT; ERR_PACKAGE_MISSING when `@aws-sdk/client-s3` is not installed. */
export async function openArchive(place: string): Promise<Archive> {
  const archive = place.includes('://') ? await openBucket(place) : new DirectoryArchive(place)
  const call = async <Value>(work: () => Promise<Value>, signal?: AbortSignal): Promise<Value> => {
    signal?.throwIfAborted()
    return await work().catch((cause: unknown) => {
      signal?.throwIfAborted()
      throw unavailable(place, cause)
    })
  }
  return {
    put: (key, bytes, signal) => call(() => archive.put(key, bytes, signal), signal),
    get: (key, signal) => call(() => archive.get(key, signal), signal),
    list: (prefix, signal, onSize) => call(() => archive.list(prefix, signal, onSize), signal),
    remove: (key, signal) => call(() => archive.remove(key, signal), signal),
  }
}

function unavailable(given: string, cause: unknown): ClustorError {
  const place = withoutCredentials(given)
  const { name, message, code = name } = cause as NodeJS.ErrnoException
  const reason = message.includes(code) ? message : `${code}: ${message}`
  const help = place.includes('://')
    ? bucketRemedy(cause)
    : 'check that the directory is mounted, writable and not full'
  const text = `the backup at ${place} cannot be used (${reason}); ${help}`
  return new ClustorError('ERR_BACKUP_UNAVAILABLE', text, { cause, fields: { place } })
}

/** The error is shown to observers, and stored in incidents. The endpoint may be percent-encoded. */
const withoutCredentials = (place: string): string =>
  place.replace(/(?<=:\/\/)[^/?]*@|(?<=%2F%2F)[^&]*(?:@|%40)/gi, '')
