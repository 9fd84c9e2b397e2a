import { createHash } from 'node:crypto'

/** Gives tools or prompts the names that clients see: an agent's name, then the offer's, in letters, digits, dashes and underscores.
 *  Of several that would get one name, the one that was deployed first keeps it, and the others get a suffix.
 *  @returns names one offer; call it for all of them in the order of deployment. */
export function publicNames(): (agent: string, offer?: string) => string {
  const taken = new Set<string>()
  return (agent, offer) => {
    let name = (offer === undefined ? agent : `${agent}_${offer}`).replace(/[^a-zA-Z0-9_-]/g, '_')
    while (taken.has(name)) {
      const hash = createHash('sha256').update(JSON.stringify([agent, offer]))
      name += `_${hash.digest('hex').slice(0, 6)}`
    }
    taken.add(name)
    return name
  }
}
