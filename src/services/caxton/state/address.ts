/** Receivers: `name`, `name/key` or `capability:name`. */

export const capabilityPrefix = 'capability:'

export const isCapability = (receiver: string): boolean => receiver.startsWith(capabilityPrefix)

/** The name of an agent has no slash, so the first one begins the key. */
export function splitAddress(address: string): { name: string; key: string | undefined } {
  const slash = isCapability(address) ? -1 : address.indexOf('/')
  return slash < 0 || slash === address.length - 1
    ? { name: address, key: undefined }
    : { name: address.slice(0, slash), key: address.slice(slash + 1) }
}

export const addressOf = (name: string, key: string | undefined): string =>
  key === undefined ? name : `${name}/${key}`
