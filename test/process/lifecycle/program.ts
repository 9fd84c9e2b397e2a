/** One node of a cluster under test. */
export interface NodePlace {
  /** `n1`, `n2`, … */
  readonly name: string
  readonly number: number
  /** The first of its ports. */
  readonly port: number
}

/** A command line for `Build.start`, run in the cluster's directory. */
export interface Launch {
  readonly line: string
  readonly env?: Readonly<Record<string, string>>
}

/** What a forced recovery may do with its stopped survivor. */
export interface Survivor extends NodePlace {
  /** Starts the node, with more words on its command line. */
  start(...words: readonly string[]): void
  /** Runs a command line of the current build, which must succeed. */
  run(line: string): Promise<string>
}

/** What the lifecycle test needs to know of a program. */
export interface Program {
  readonly name: string
  /** The engine's directory within a node's data directory. */
  readonly engineDirectory: string
  readonly partition: string
  /** Runs once, before the first node starts. */
  prepare?(directory: string, nodes: readonly NodePlace[]): Promise<void>
  /** @param members the nodes that it is configured with, itself among them; three for a founder, four for a node that joins. */
  launch(node: NodePlace, members: readonly NodePlace[], directory: string): Launch
  /** Resolves when a write through this node is acknowledged. Repeating it with the same key must have no second effect. */
  write(node: NodePlace, key: string): Promise<void>
  /** How many keys the node serves. */
  count(node: NodePlace): Promise<number>
  /** Makes the survivor the only voter, and leaves it running. */
  force(survivor: Survivor): Promise<void>
}

export const addressOf = ({ port }: NodePlace, offset = 0): string => `127.0.0.1:${port + offset}`

/** Calls the HTTP API on a node's first port; with a body by POST. @throws unless the status is 2xx. */
export async function call<Answer>(node: NodePlace, route: string, body?: object): Promise<Answer> {
  const post = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  }
  const response = await fetch(`http://${addressOf(node)}${route}`, {
    ...(body && post),
    signal: AbortSignal.timeout(10_000),
  })
  if (!response.ok) throw new Error(`${route}: HTTP ${response.status}: ${await response.text()}`)
  return (await response.json()) as Answer
}
