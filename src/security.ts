/** `clustor/security`: certificates, and who they belong to. */
export {
  clusterOfAuthority,
  createAuthority,
  createSigningRequest,
  finishAuthorityRotation,
  generateAuthority,
  issueBreakGlass,
  issueCertificate,
  revokeCertificate,
  rotateAuthority,
  signRequest,
  type CertificateRequest,
  type IssuedCertificate,
  type KeyedCertificate,
} from './security/authority.js'
export {
  auditFileIn,
  readAuditLog,
  verifyAuditLog,
  type AuditEntry,
  type AuditRecord,
  type AuditVerification,
} from './security/audit-log.js'
export {
  breakGlassScopes,
  isBreakGlassScope,
  type BreakGlass,
  type BreakGlassScope,
} from './security/break-glass.js'
export { readCertificate, type CertificateSummary } from './security/certificate-summary.js'
export { clientTls, Credentials, filesIn } from './security/credentials.js'
export type { CredentialFiles, ListenerTls } from './security/credentials.js'
export { installRenewal, requestRenewal } from './security/renewal.js'
export { certificatesIn } from './security/trust-anchors.js'
export type { TlsSettings } from './config/tls-settings.js'
export type { Admitted } from './security/admission.js'
export {
  callerRoles,
  formatIdentity,
  identityKinds,
  isKind,
  mayDo,
  parseIdentity,
  type Caller,
  type CallerRole,
  type Identity,
  type IdentityKind,
} from './security/identity.js'
