/** Certificates for the moment in which nobody with the right role is there: for a few minutes, for one purpose, for one call on each
 *  node, and never without a ticket. They need no quorum, since the node itself checks them. */

/** What each scope permits, by the names of the calls that an audit log shows. */
export const breakGlassScopes = {
  SurvivabilityOverride: [
    'addNode',
    'removeNode',
    'replaceNode',
    'drainNode',
    'resumeNode',
    'transferLeadership',
    'movePartition',
  ],
  SnapshotOverride: ['snapshot', 'compact', 'backup', 'pauseSnapshots'],
  QuarantineOverride: ['freezePartition', 'thawPartition', 'repair', 'rebuildReplicas'],
  DurabilityOverride: ['setOverride'],
  ThrottleOverride: ['setOverride'],
} as const satisfies Readonly<Record<string, readonly string[]>>

export type BreakGlassScope = keyof typeof breakGlassScopes

/** Whether a string is a key of `breakGlassScopes`; case-sensitive. */
export const isBreakGlassScope = (text: string): text is BreakGlassScope =>
  Object.hasOwn(breakGlassScopes, text)

/** Longest life of such a certificate. */
export const breakGlassMsMax = 5 * 60_000
/** Clocks may differ by so much: a longer life before the beginning would be a longer life. */
export const breakGlassSkewMs = 5_000

/** The extraordinary right that a caller brings along. */
export interface BreakGlass {
  /** The name of the only cluster that accepts the certificate. */
  readonly cluster: string
  /** Selects the group of calls that the certificate permits. */
  readonly scope: BreakGlassScope
  /** The person to whom the certificate was issued. */
  readonly actor: string
  /** Where it is written down why. */
  readonly ticket: string
  /** The certificate's serial number, by which each node enforces a single use. */
  readonly serial: string
}

/** The name in such a certificate. */
export const formatBreakGlass = (right: Pick<BreakGlass, 'cluster' | 'scope' | 'actor'>): string =>
  `spiffe://${right.cluster}/breakglass/${right.scope}/${right.actor}`
