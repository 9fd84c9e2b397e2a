/** caxton's own error codes. docs/errors.md explains each, and a test compares the two lists. */
export const errorCodes = [
  // Messages
  'agent-not-found',
  'breaker-open',
  'duplicate',
  'id-conflict',
  'queue-full',
  'shed',
  'ERR_AGENT_FAILED',
  'ERR_CALLER_GONE',
  'ERR_GATE_CLOSED',
  'ERR_INVALID_MESSAGE',
  'ERR_NO_ANSWER',
  'ERR_NO_INVOCATION',
  'ERR_NO_KEY',
  'ERR_OUT_OF_ORDER',
  'ERR_SIGNAL_CONFLICT',
  // Invalid requests
  'ERR_AGENT_OWNED',
  'ERR_BACKUP_TYPE',
  'ERR_DURATION',
  'ERR_ENCODING',
  'ERR_INVALID_AGENT',
  'ERR_MISSING',
  'ERR_PATTERN',
  'ERR_PERCENTAGE',
  'ERR_PRIORITY',
  'ERR_STATUS',
  'ERR_STRATEGY',
  'ERR_TOO_LARGE',
  'ERR_VERSION',
  // Availability
  'ERR_BEHIND',
  'ERR_BUSY',
  'ERR_INTERNAL',
  'ERR_NO_LEADER',
  'ERR_PEER',
  'ERR_STANDBY',
  'ERR_STARTING',
  'ERR_UNREACHABLE',
  // Operations
  'ERR_BACKUP_DAMAGED',
  'ERR_CERTIFICATE',
  'ERR_HOOK',
  'ERR_NOT_INVITED',
  'ERR_NOT_ISOLATED',
  'ERR_NOT_RUNNING',
  'ERR_NOT_SOUND',
  'ERR_NO_BACKUP',
  'ERR_NO_NODE',
  'ERR_NO_TURNS',
  'ERR_NO_UPGRADE',
  'ERR_OWN_NODE',
  'ERR_PREFER',
  'ERR_ROLLING',
  // Starting a node
  'ERR_CONFIG',
  'ERR_DATA_FILE',
  'ERR_NOT_STARTED',
  'ERR_NO_CERTIFICATE',
  'ERR_NO_TRUST',
] as const

export type ErrorCode = (typeof errorCodes)[number]

/** A code that another node sent. It may be the engine's, or that of a newer version. */
export type RelayedCode = string & { readonly isRelayed: true }
