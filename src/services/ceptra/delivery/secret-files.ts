import { X509Certificate } from 'node:crypto'
import { readFile, stat } from 'node:fs/promises'
import path from 'node:path'
import { messageOf } from '../errors.js'
import type { Sink, SinkValue } from '../language/sink.js'
import { isHeaderValue, isSinkUrl } from '../language/sink.js'

/** A sink's address and credentials, with its files read. */
export interface Endpoint {
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly ca: string | null
}

/** Enough for a bundle of all public certificate authorities. */
const fileBytesMax = 1024 * 1024

/** Reads the files that sinks name. They must be in one directory: otherwise whoever may define a bundle could have the node's
 *  private key sent to a URL. No error message quotes the content of a file. */
export class SecretFiles {
  readonly #directory: string
  /** What the last `check` found. */
  problems: readonly string[] = []

  constructor(directory: string) {
    this.#directory = path.resolve(directory)
  }

  /** Reads the files at each call, so that a rotated secret needs no restart. @throws when one is missing or invalid. */
  async endpointOf(sink: Sink): Promise<Endpoint> {
    const url = await this.#read(sink.url, isSinkUrl, 'an http:// or https:// URL')
    const headers: [string, string][] = []
    for (const [name, value] of sink.headers ?? [])
      headers.push([name, await this.#read(value, isHeaderValue, 'a header value on one line')])
    const ca =
      sink.ca === undefined ? null : await this.#read(sink.ca, isCertificate, 'a PEM certificate')
    return { url, headers: Object.fromEntries(headers), ca }
  }

  /** A sentence for each sink whose files this node cannot use. */
  async problemsOf(sinks: readonly Sink[]): Promise<string[]> {
    const checked = sinks.map((sink) =>
      this.endpointOf(sink).then(
        () => [],
        (error: unknown) => [`sink ${sink.name}: ${messageOf(error)}`],
      ),
    )
    return (await Promise.all(checked)).flat()
  }

  /** Updates `problems`. A follower needs the files as soon as it leads, so every node checks them. @throws the problems. */
  async check(sinks: readonly Sink[]): Promise<void> {
    this.problems = await this.problemsOf(sinks)
    if (this.problems.length > 0) throw new Error(this.problems.join('; '))
  }

  async #read(
    value: SinkValue,
    isValid: (text: string) => boolean,
    expected: string,
  ): Promise<string> {
    if (typeof value === 'string') return value
    const file = path.resolve(this.#directory, value.file)
    if (!file.startsWith(path.join(this.#directory, path.sep)))
      throw new Error(`${value.file} is outside CEPTRA_SECRETS_DIR (${this.#directory})`)
    const text = await readSmallFile(file).catch((cause: unknown) => {
      const { code = messageOf(cause) } = cause as NodeJS.ErrnoException
      const remedy = 'put the file into CEPTRA_SECRETS_DIR on every node'
      throw new Error(`cannot read ${file} (${code}); ${remedy}`, { cause })
    })
    if (text === '' || !isValid(text)) throw new Error(`${file} must contain ${expected}`)
    return value.prefix + text
  }
}

async function readSmallFile(file: string): Promise<string> {
  const stats = await stat(file)
  if (!stats.isFile() || stats.size > fileBytesMax) throw new Error('not a file of up to 1 MiB')
  return (await readFile(file, 'utf8')).trim()
}

function isCertificate(text: string): boolean {
  try {
    return new X509Certificate(text).raw.length > 0
  } catch {
    return false
  }
}
