/** `clustor/admin`: what a product needs to hang its routes on the admin listener of a node. */
export { limitBodies } from './admin/body-budget.js'
export { httpErrorOf, type HttpError } from './admin/http-error.js'
export type {
  AdminApp,
  AdminHandler,
  AdminReply,
  AdminRequest,
  AdminRole,
  AdminRouteOptions,
  AdminRoutes,
} from './admin/http.js'
export type { Authenticate } from './admin/entrance.js'
export {
  adminListenDefault,
  missingAdminPackage,
  type AdminListener,
  type AdminOptions,
} from './admin/listener.js'
export type { ConsolePages, PageQuestion, PageRegistration, ShowPage } from './admin/pages.js'
export type { PageCount, PageLink, ShownPage } from './console/facts.js'
export type {
  CellFacts,
  GaugeFacts,
  ItemFacts,
  LinkFacts,
  PageFacts,
  QueryFacts,
  QueryResult,
  ReceiptFacts,
  RowFacts,
  SectionFacts,
  TableFacts,
} from './console/page-facts.js'
export type { Mark, MarkKind, Message, Picture, Track } from './console/picture.js'
export { callerRoleOf } from './admin/entrance.js'
export type { Caller } from './security/identity.js'
export type {
  BoundedResource,
  Explain,
  Explanations,
  ProgramCommands,
  Reason,
  ReasonRank,
} from './telemetry/explanations.js'
export type {
  Health,
  HealthCheck,
  HealthChecks,
  HealthState,
  HealthReport,
} from './telemetry/health.js'
export { createLogger, type Logger } from './telemetry/logger.js'
export type { Operation, OperationStep, RunningWork, TellWork } from './telemetry/running-work.js'
export type { MetricsRegistry } from './telemetry/registry.js'
