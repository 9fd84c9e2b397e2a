import type { X509Certificate } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import { keysOf, warnUnknown } from '../options/check.js'
import type { Reason } from '../telemetry/explanations.js'
import type { Admitted } from './admission.js'
import { identityOf, namesOf } from './certificate.js'
import type { Caller, CallerRole, Identity } from './identity.js'
import { mayDo } from './identity.js'
import { hasLocalHost } from './same-origin.js'

/** The values of a program's setting for its access rules. `auto` is `legacy` in a cluster that an earlier release founded. */
export const accessRules = ['auto', 'strict', 'legacy'] as const

/** How a program admitted callers before it used the engine's rules. */
export interface LegacyAccessOptions {
  /** The name of the program's setting, for the warning. */
  readonly setting: string
  /** `legacy` keeps the former rules, `strict` drops them, and `auto` follows `isUpgraded`. */
  readonly value: (typeof accessRules)[number]
  /** Whether an earlier release founded the cluster. It is asked on every request. */
  readonly isUpgraded: () => boolean
  /** The former role of a certificate of the CA, by its SPIFFE name in whichever cluster; null when it has no such name. */
  readonly roleOf: (identity: Identity | null) => CallerRole
}

const accessKeys = keysOf<LegacyAccessOptions>({ setting: 0, value: 0, isUpgraded: 0, roleOf: 0 })
const namesMax = 10

/** Keeps a program's former access rules in force until the operator switches, and reports who depends on them. Revocations and
 *  assigned roles apply regardless. */
export class LegacyAccess {
  readonly #options: LegacyAccessOptions
  /** Callers whom the engine's rules would refuse or restrict. */
  readonly #dependents = new Set<string>()

  /** Creates the rules; pass the instance to a `Gate` as its option `legacy`. */
  constructor(options: LegacyAccessOptions) {
    warnUnknown('LegacyAccess', options, accessKeys)
    this.#options = options
  }

  /** Whether the legacy rules apply now; with `auto`, each read calls `isUpgraded`. */
  get isActive(): boolean {
    const { value, isUpgraded } = this.#options
    return value === 'auto' ? isUpgraded() : value === 'legacy'
  }

  /** Admits a verified certificate that has no assigned role. @param strict the result of the engine's rules; null: refused. */
  admitCertificate(certificate: X509Certificate, strict: Admitted | null): Admitted {
    const identity = identityOf(certificate)
    const role = this.#options.roleOf(identity)
    if (strict !== null && mayDo(strict.role, role) && strict.tenant === undefined) return strict
    const name = strict?.name ?? namesOf(certificate)[0] ?? subjectOf(certificate)
    this.#note(name)
    const validUntilMs = Date.parse(certificate.validTo)
    return { name, role, node: null, validUntilMs, ...(strict === null ? { isForeign: true } : {}) }
  }

  /** Admits an anonymous caller on loopback under any host name, as a reverse proxy sends it. */
  admitHost(caller: Caller, headers: IncomingHttpHeaders): Caller {
    if (hasLocalHost(headers)) return caller
    this.#note(`Host: ${JSON.stringify(headers.host?.slice(0, 100))}`)
    return { ...caller, isForeign: true }
  }

  /** The warning for `clustor why`. */
  reasons(node: string): readonly Reason[] {
    if (!this.isActive) return []
    const callers = [...this.#dependents]
    const dependents =
      callers.length === 0
        ? 'No caller has depended on them since the node started.'
        : `Strict rules would refuse or restrict: ${callers.join(', ')}.`
    return [
      {
        code: 'legacy-access',
        subject: node,
        sentence: `${node} uses the less strict access rules of an earlier release. ${dependents}`,
        help: `Give each caller a certificate of this cluster or a role (\`clustor roles set\`), then set ${this.#options.setting} to "strict" on every node.`,
        canWait: true,
        evidence: { callers },
      },
    ]
  }

  #note(name: string): void {
    if (this.#dependents.size < namesMax) this.#dependents.add(name)
  }
}

/** Node.js reports an empty subject as undefined. */
const subjectOf = ({ subject, serialNumber }: Partial<X509Certificate>): string =>
  subject?.replaceAll('\n', ', ') ?? `certificate ${serialNumber ?? ''}`
