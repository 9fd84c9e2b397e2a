export { CaxtonError } from './base/errors.js'
export type { ErrorCode } from './base/error-codes.js'
export type {
  Agent,
  AskOptions,
  Context,
  FetchOptions,
  FetchResult,
  Message,
  Performative,
  RetryPolicy,
  State,
  Tool,
  WaitOptions,
} from './sdk/agent.js'
export { CaxtonClient } from './sdk/client.js'
export type { ClientOptions, RequestOptions, StreamEvent } from './sdk/client.js'
export type { Receipt, SendOptions } from './sdk/envelope.js'
export { startHarness } from './sdk/start-harness.js'
export type { DeployOptions, Harness, HarnessOptions } from './sdk/harness.js'
export { version } from './version.js'
