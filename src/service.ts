/** `clustor/service`: what programs that are built on clustor share. It loads neither the addon nor an HTTP server. */
export { printable } from './base/control-characters.js'
export { escapeLineSeparators, jsonLine } from './base/json-line.js'
export { shellWord } from './base/shell-word.js'
export { didYouMeanKey } from './base/near-miss.js'
export { parseBytes, parseDuration } from './toolkit/quantities.js'
export type { UnitOptions } from './config/units.js'
export { diskTmpdir } from './os/disk-tmpdir.js'
export { isNoSpaceError } from './os/no-space.js'
export { replaceFile } from './os/replace-file.js'
export type { CallGuard, GuardedCall } from './security/call-guard.js'
export { anybody, Gate, isOnLoopback } from './security/gate.js'
export type { GateOptions, GateRequest } from './security/gate.js'
export { accessRules, LegacyAccess } from './security/legacy-access.js'
export type { LegacyAccessOptions } from './security/legacy-access.js'
export { DiskRecovery } from './toolkit/disk-recovery.js'
export type { DiskRecoveryOptions } from './toolkit/disk-recovery.js'
export { reloadCertificatesOnHangUp } from './toolkit/hang-up.js'
export { HttpClient } from './toolkit/http-client.js'
export type { HttpRequest, HttpResponse } from './toolkit/http-client.js'
export { HttpDrain } from './transport/http-drain.js'
export { LocalCluster } from './toolkit/local-cluster.js'
export type { LocalClusterOptions, LocalNode } from './toolkit/local-cluster.js'
export { hasExited, spawnNode, stopNode } from './toolkit/node-process.js'
export { probePorts } from './toolkit/probe-ports.js'
export { readLineBatches, readLines } from './toolkit/read-lines.js'
export type { LineOptions } from './toolkit/read-lines.js'
export { addExamples, runProgram } from './toolkit/run-program.js'
export type { RunOptions } from './toolkit/run-program.js'
export { onceSignal } from './toolkit/signals.js'
export { formatTable } from './toolkit/table.js'
export { escapeConsole, outputField } from './toolkit/terminal.js'
export { SharedPort } from './toolkit/shared-port.js'
export type { SharedPortOptions } from './toolkit/shared-port.js'
export { EventFields } from './toolkit/input/event-fields.js'
export type { EventIdentity } from './toolkit/input/event-fields.js'
export { FieldCheck, similarField } from './toolkit/input/field-check.js'
export type { ExpectedField } from './toolkit/input/field-check.js'
export { addEventFlags, addInputFlags } from './toolkit/input/flags.js'
export { InputFile } from './toolkit/input/input-file.js'
export type { InputSettings, ObjectRecord, TextRecord } from './toolkit/input/input-file.js'
export { JsonSplitter } from './toolkit/input/json-values.js'
export { parseExactJson } from './toolkit/input/long-numbers.js'
export type { EventOptions, InputOptions } from './toolkit/input/options.js'
export { FileError, RecordError, quote } from './toolkit/input/records.js'
export type { Place, RawRecord } from './toolkit/input/records.js'
export { keysOf, refuseUnknown, warnUnknown } from './options/check.js'
export {
  checkBodyFields,
  emitResponseWarnings,
  objectWith,
  requestFieldHooks,
  warningsHeader,
} from './toolkit/request-fields.js'
export type {
  CheckedReply,
  CheckedRequest,
  FieldSchema,
  RouteFields,
} from './toolkit/request-fields.js'
