import { bridge, copyBytes, install } from './install.js'

const randomBytesMax = 65_536
const hashes = ['SHA-1', 'SHA-256', 'SHA-384', 'SHA-512']

type Named = string | { readonly name: string }

/** The bytes derive from the turn's secret seed, so a turn that runs again draws the same ones. */
function getRandomValues<View extends ArrayBufferView>(view: View): View {
  if (!ArrayBuffer.isView(view) || /Float|DataView/.test(Object.prototype.toString.call(view)))
    throw new TypeError('crypto.getRandomValues takes an array of integers')
  if (view.byteLength > randomBytesMax)
    throw new RangeError(`crypto.getRandomValues fills at most ${randomBytesMax} bytes`)
  const drawn = bridge.host({ op: 'random', bytes: view.byteLength }) as string
  new Uint8Array(view.buffer, view.byteOffset, view.byteLength).set(bridge.fromBase64(drawn))
  return view
}

function randomUUID(): string {
  const bytes = getRandomValues(new Uint8Array(16))
  bytes[6] = ((bytes[6] ?? 0) & 0x0f) | 0x40
  bytes[8] = ((bytes[8] ?? 0) & 0x3f) | 0x80
  const hex = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
}

/** The secrets of the keys that `importKey` made, with their hashes. */
const keys = new WeakMap<object, { readonly hash: string; readonly key: string }>()

const later = <Value>(compute: () => Value): Promise<Value> => Promise.resolve().then(compute)

/** Hashes and HMAC, with which APIs and webhooks are signed. */
const subtle = {
  digest: (hash: Named, data: unknown) => later(() => digest({ hash: hashOf(hash) }, data)),
  importKey: (
    format: string,
    secret: unknown,
    algorithm: { name?: string; hash: Named },
    extractable: boolean,
    usages: readonly string[],
  ) =>
    later(() => {
      if (format !== 'raw' || algorithm.name?.toUpperCase() !== 'HMAC')
        throw new TypeError('crypto.subtle.importKey supports only raw HMAC keys')
      const hash = hashOf(algorithm.hash)
      const described = { name: 'HMAC', hash: { name: hash } }
      const key = { type: 'secret', algorithm: described, extractable, usages }
      keys.set(key, { hash, key: encoded(secret) })
      return key
    }),
  sign: (_: Named, key: object, data: unknown) => later(() => sign(key, data)),
  verify: (_: Named, key: object, signature: unknown, data: unknown) =>
    later(() => {
      const [wanted, given] = [new Uint8Array(sign(key, data)), bytesOf(signature)]
      const difference = wanted.reduce((bits, byte, at) => bits | (byte ^ (given[at] ?? 0)), 0)
      return difference === 0 && wanted.length === given.length
    }),
}

function sign(key: object, data: unknown): ArrayBuffer {
  const secret = keys.get(key)
  if (secret === undefined) throw new TypeError('the key must come from crypto.subtle.importKey')
  return digest(secret, data)
}

function digest(how: { readonly hash: string; readonly key?: string }, data: unknown): ArrayBuffer {
  const hash = how.hash.replace('-', '')
  const made = bridge.host({ op: 'digest', ...how, hash, data: encoded(data) }) as string
  return bridge.fromBase64(made).buffer
}

function hashOf(given: Named): string {
  const name = (typeof given === 'string' ? given : given.name).toUpperCase()
  if (hashes.includes(name)) return name
  throw new TypeError(`crypto.subtle has no hash ${name}; use one of ${hashes.join(', ')}`)
}

const encoded = (data: unknown): string => bridge.toBase64(bytesOf(data))

function bytesOf(data: unknown): Uint8Array {
  const bytes = copyBytes(data)
  if (bytes === null) throw new TypeError('crypto.subtle takes an ArrayBuffer or a typed array')
  return bytes
}

install({ crypto: { getRandomValues, randomUUID, subtle } })
