/** The node and the partition of an override; absent or null for all. */
interface Scope {
  readonly node?: string | null | undefined
  readonly partition?: string | null | undefined
}

/** `for partition orders on n1`, `on n1`, `for the cluster`. */
export function describeScope({ node = null, partition = null }: Scope): string {
  if (partition === null) return node === null ? 'for the cluster' : `on ${node}`
  return `for partition ${partition}${node === null ? '' : ` on ${node}`}`
}
