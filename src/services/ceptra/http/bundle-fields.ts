import { compileVersion } from '../engine/installed.js'
import type { PayloadField } from '../language/payload-fields.js'
import { payloadFields } from '../language/payload-fields.js'
import type { Partitions } from '../partition/partitions.js'

/** The payload fields that the bundles in force read, as this node last saw them. */
export class BundleFields {
  #ids = ''
  #fields: readonly PayloadField[] = []

  async of(partitions: Partitions): Promise<readonly PayloadField[]> {
    const partition = partitions.find('p0')
    const bundles = partition?.view.bundles ?? []
    const ids = bundles.map(({ id }) => id).join()
    if (partition === undefined || ids === this.#ids) return this.#fields
    const versions = await Promise.all(
      bundles.map(({ name }) => partition.ask('versionInForce', name)),
    )
    this.#fields = payloadFields(
      versions.flatMap((version) => (version ? compileVersion(version) : [])),
    )
    this.#ids = ids
    return this.#fields
  }
}
