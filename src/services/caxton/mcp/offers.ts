import { INVALID_PARAMS, ProtocolError, ResourceNotFoundError } from '@modelcontextprotocol/server'
import type {
  CompleteRequestParams,
  CompleteResult,
  GetPromptRequestParams,
  GetPromptResult,
  InputRequiredResult,
  ReadResourceResult,
} from '@modelcontextprotocol/server'
import { isRecord, isText } from '../base/json.js'
import { readQuestion } from '../messages/intake.js'
import type { Agent, Prompt, Resource } from '../state/types.js'
import { askAgent, contentOf, receiverOf } from './exchange.js'
import type { Visit } from './exchange.js'
import { publicNames } from './names.js'
import { textOf } from './tools.js'

/** Something of an agent, with the name or URI by which clients know it. */
interface Offered<Offer> {
  readonly id: string
  readonly agent: string
  readonly offer: Offer
}

const completionsMax = 100

export function offeredPrompts(agents: readonly Agent[]): Offered<Prompt>[] {
  const publicName = publicNames()
  return agents.flatMap(({ name: agent, prompts = [] }) =>
    prompts.map((offer) => ({ id: publicName(agent, offer.name), agent, offer })),
  )
}

export const offeredResources = (agents: readonly Agent[]): Offered<Resource>[] =>
  agents.flatMap(({ name: agent, resources = [] }) =>
    resources.map((offer) => ({ id: `${rootOf(agent)}${offer.name}`, agent, offer })),
  )

/** An agent's name is the scheme of its resources. Schemes have no underscores, and names have no plus signs. */
export const rootOf = (agent: string): string => `${agent.replaceAll('_', '+')}://`

export const isTemplate = ({ id }: Offered<Resource>): boolean => id.includes('{')

export function getPrompt(
  visit: Visit,
  { name, arguments: given = {} }: GetPromptRequestParams,
): Promise<GetPromptResult | InputRequiredResult> {
  const { agent, offer } = find(offeredPrompts(visit.host.machine.agents()), name)
  const missing = offer.arguments.find((argument) => argument.required && !(argument.name in given))
  if (missing !== undefined)
    throw new ProtocolError(INVALID_PARAMS, `${name} needs the argument ${missing.name}`)
  const content = { mcp: 'prompt', name: offer.name, given }
  return askAgent(
    visit,
    { receiver: agent, content },
    (answer) => ({ messages: contentOf(answer) }) as GetPromptResult,
  )
}

export function readResource(
  visit: Visit,
  uri: string,
): Promise<ReadResourceResult | InputRequiredResult> {
  const owner = offeredResources(visit.host.machine.agents()).find(({ agent }) =>
    uri.startsWith(rootOf(agent)),
  )
  if (owner === undefined || !isDecodable(uri)) throw new ResourceNotFoundError(uri)
  const content = { mcp: 'read', path: uri.slice(rootOf(owner.agent).length) }
  return askAgent(visit, { receiver: owner.agent, content }, (answer) => {
    const { value, mimeType = isText(value) ? 'text/plain' : 'application/json' } = contentOf(
      answer,
    ) as { value?: unknown; mimeType?: string }
    if (value === undefined) throw new ResourceNotFoundError(uri)
    const body =
      isRecord(value) && isText(value.blob) ? { blob: value.blob } : { text: textOf(value) }
    return { contents: [{ uri, mimeType, ...body }] }
  })
}

export async function complete(
  visit: Visit,
  { ref, argument }: CompleteRequestParams,
): Promise<CompleteResult> {
  const { host } = visit
  const agents = host.machine.agents()
  const isPrompt = ref.type === 'ref/prompt'
  const { agent, offer } = isPrompt
    ? find(offeredPrompts(agents), ref.name)
    : findResource(offeredResources(agents), ref.uri)
  const content = {
    mcp: 'complete',
    list: isPrompt ? 'prompts' : 'resources',
    name: offer.name,
    argument,
  }
  const answer = await host.delivery.router.ask({
    ...readQuestion({ receiver: receiverOf(visit, agent), content }),
    caller: host.id,
  })
  const values = [contentOf(answer)].flat().map(textOf)
  return {
    completion: {
      values: values.slice(0, completionsMax),
      total: values.length,
      hasMore: values.length > completionsMax,
    },
  }
}

function find<Offer>(offered: readonly Offered<Offer>[], wanted: string): Offered<Offer> {
  const found = offered.find(({ id }) => id === wanted)
  if (found === undefined) throw new ProtocolError(INVALID_PARAMS, `no agent offers ${wanted}`)
  return found
}

/** A client may send the URI or template of a resource as it is listed, or percent-encoded. */
function findResource(offered: readonly Offered<Resource>[], uri: string): Offered<Resource> {
  const isListed = offered.some(({ id }) => id === uri)
  return find(offered, isListed || !isDecodable(uri) ? uri : decodeURIComponent(uri))
}

/** The URI of a resource as it is listed, and as a client that percent-encodes it subscribes to it. */
export function spellingsOf({ id }: Offered<Resource>): Set<string> {
  const encoded = id.replace(/[^!-~]+/g, (text) =>
    Buffer.from(text).toString('hex').toUpperCase().replace(/../g, '%$&'),
  )
  return new Set([id, encoded])
}

/** A client's mistake must not count as a crash of the agent. */
function isDecodable(uri: string): boolean {
  try {
    decodeURIComponent(uri)
    return true
  } catch {
    return false
  }
}
