export {
  CratonClient,
  type Append,
  type Appended,
  type ClientOptions,
  type ErasureJob,
  type EventPage,
  type NewEvent,
  type ReadOptions,
  type StoredEvent,
} from './client/client.js'
export type { ErasureReport } from './core/erasure-report.js'
export { CratonError, type ErrorCode } from './core/errors.js'
export type { CloudEvent } from './core/event.js'
export { verifyReceipt, type Proven } from './core/note.js'
export { version } from './core/version.js'
