import { isRisky, readOverrideName, readOverrideValue } from '../config/overridable.js'
import type { BreakGlassScope } from './break-glass.js'

/** The break-glass scope that a call needs because it sets a risky override; null for every other call.
 *  @throws ERR_INVALID_ARGUMENT for an unknown name or invalid value, so that a typing error uses up no certificate. */
export function scopeOfRiskyOverride(
  call: string,
  { name, value }: Readonly<Record<string, unknown>>,
): BreakGlassScope | null {
  if (call !== 'setOverride' || typeof name !== 'string' || typeof value !== 'string') return null
  if (!isRisky(name, readOverrideValue(readOverrideName(name), value))) return null
  return name === 'durability' ? 'DurabilityOverride' : 'ThrottleOverride'
}
