import type { X509Certificate } from 'node:crypto'
import { CeptraError } from '../errors.js'
import type { HttpAnswer } from '../http-request.js'
import { signatureProblem } from './manifest-signature.js'

/** The feeds of the control plane, under the names that metrics and logs have for them. */
export const feedNames = ['placement', 'feature_manifest', 'warmup', 'activation_barrier'] as const
export type FeedName = (typeof feedNames)[number]

export const pathVariables = {
  placement: 'CEPTRA_CP_ROUTING_PATH',
  feature_manifest: 'CEPTRA_CP_FEATURE_PATH',
  warmup: 'CEPTRA_CP_WARMUP_PATH',
  activation_barrier: 'CEPTRA_CP_ACTIVATION_PATH',
} as const

/** What each feed must have: a list of objects with these fields, or one object. */
const schemas: Readonly<
  Record<FeedName, { readonly isList: boolean; readonly fields: readonly string[] }>
> = {
  placement: { isList: true, fields: ['partition_id', 'routing_epoch', 'lease_epoch', 'members'] },
  feature_manifest: { isList: false, fields: ['schema_version', 'generated_at_ms', 'features'] },
  warmup: { isList: true, fields: ['partition_id', 'bundle_id', 'shadow_apply_state'] },
  activation_barrier: { isList: false, fields: ['barrier_id', 'bundle_id', 'partitions'] },
}

/** Accepts the answer of a feed; that of the activation barrier may be empty, for there is none most of the time.
 *  @throws ERR_SETTING naming the address and what is missing. */
export function checkFeed(
  name: FeedName,
  url: string,
  { status, body: text }: HttpAnswer,
  authorities: readonly X509Certificate[],
): void {
  const refuse = (what: string): never => {
    throw new CeptraError(
      'ERR_SETTING',
      `${url} is not a valid ${name} feed: ${what}; look at CEPTRA_CONTROL_PLANE_URL and ${pathVariables[name]}`,
    )
  }
  if (status !== 200 && status !== 204) refuse(`it answered ${status}`)
  if (name === 'activation_barrier' && ['', 'null'].includes(text.trim())) return
  const value = parse(text)
  const { isList, fields } = schemas[name]
  if (isList !== Array.isArray(value)) refuse(isList ? 'expected a list' : 'expected an object')
  if (name === 'placement' && Array.isArray(value) && value.length === 0)
    refuse('it has no partitions')
  for (const item of isList ? (value as unknown[]) : [value]) {
    const missing = fields.find((field) => !isObject(item) || !(field in item))
    if (missing !== undefined) refuse(`${missing} is missing`)
  }
  const problem =
    name === 'feature_manifest' ? signatureProblem(value as object, authorities) : null
  if (problem !== null) refuse(problem)
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text) as unknown
  } catch {
    return undefined
  }
}

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null
