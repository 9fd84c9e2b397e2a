import { INVALID_PARAMS, ProtocolError } from '@modelcontextprotocol/server'
import type {
  CallToolRequestParams,
  CallToolResult,
  ContentBlock,
  InputRequiredResult,
} from '@modelcontextprotocol/server'
import { CaxtonError } from '../base/errors.js'
import { isRecord, isText, isTooDeep } from '../base/json.js'
import type { Agent, Tool } from '../state/types.js'
import { askAgent } from './exchange.js'
import type { Visit } from './exchange.js'
import { publicNames } from './names.js'

/** A tool as MCP clients see it, and what the agent gets when it is called. */
interface OfferedTool extends Tool {
  readonly agent: string
  readonly description: string
  readonly inputSchema: Readonly<Record<string, unknown>>
  readonly contentOf: (given: Readonly<Record<string, unknown>>) => unknown
}

const anySchema = { type: 'object' }
const messageSchema = {
  type: 'object',
  properties: { message: { type: 'string', description: 'what to ask or tell it' } },
  required: ['message'],
}

/** Every agent is a tool that takes a message, and so is each tool that an agent exports. */
export function offeredTools(agents: readonly Agent[]): OfferedTool[] {
  const publicName = publicNames()
  return agents.flatMap(({ name: agent, description, tools }) => [
    {
      name: publicName(agent),
      agent,
      description: description === '' ? `Asks the agent ${agent}` : `Asks ${agent}: ${description}`,
      inputSchema: messageSchema,
      contentOf: ({ message }) => message,
    },
    ...tools.map((tool) => ({
      ...tool,
      name: publicName(agent, tool.name),
      agent,
      description: tool.description ?? `${tool.name} of the agent ${agent}`,
      inputSchema: tool.inputSchema ?? anySchema,
      contentOf: (given: Readonly<Record<string, unknown>>) => ({
        tool: tool.name,
        arguments: given,
      }),
    })),
  ])
}

/** What a model can put right, such as wrong arguments or a full mailbox, is a result with `isError`. */
export async function callTool(
  visit: Visit,
  { name, arguments: given = {} }: CallToolRequestParams,
): Promise<CallToolResult | InputRequiredResult> {
  const tool = offeredTools(visit.host.machine.agents()).find((each) => each.name === name)
  if (tool === undefined)
    throw new ProtocolError(INVALID_PARAMS, `no agent offers the tool ${name}`)
  const { pool, machine } = visit.host
  const app = machine.residents.get(tool.agent)?.agent.app ?? ''
  const issues = await pool.validate(
    app,
    tool.hasLibrarySchema === true ? anySchema : tool.inputSchema,
    given,
  )
  if (issues !== '') return refusal(`the arguments of ${name} are not valid: ${issues}`)
  try {
    const result = await askAgent<CallToolResult>(
      visit,
      { receiver: tool.agent, content: tool.contentOf(given) },
      ({ content, performative }) => ({
        content: partsOf(content),
        isError: performative === 'failure' || (isRecord(content) && content.isError === true),
        ...(performative === 'failure' ? structuredOf(content) : outputOf(tool, content)),
      }),
    )
    if (tool.outputSchema === undefined || !hasOutput(result)) return result
    // The turn has taken effect, so a check that cannot be made leaves its result as it is.
    const { issues: faults = '' } = await pool.check(
      app,
      tool.outputSchema,
      result.structuredContent,
    )
    return faults === '' ? result : mismatch(result, faults)
  } catch (error) {
    if (error instanceof CaxtonError) return refusal(`${error.code}: ${error.message}`)
    throw error
  }
}

/** A client requires structured content from a tool with an output schema, so an object or its JSON text is sent as that too. Any
 *  other answer is marked as an error, because the client would throw instead of delivering it. */
function outputOf(
  tool: Tool,
  answer: unknown,
): Pick<CallToolResult, 'structuredContent' | 'isError'> {
  const given = structuredOf(answer)
  const isError = isRecord(answer) && answer.isError === true
  if (tool.outputSchema === undefined || isError || 'structuredContent' in given) return given
  const output = isRecord(answer) && !isParts(answer.content) ? answer : jsonIn(partsOf(answer))
  return isRecord(output) && !isTooDeep(output) ? { structuredContent: output } : { isError: true }
}

const hasOutput = (result: CallToolResult | InputRequiredResult): result is CallToolResult =>
  'structuredContent' in result && result.isError !== true

/** The client would throw for an object that does not fit the schema, such as `{ error: 'no such item' }`, too. */
const mismatch = ({ content }: CallToolResult, issues: string): CallToolResult => ({
  content: [...content, ...partsOf(`the result does not fit the tool's outputSchema: ${issues}`)],
  isError: true,
})

/** The value of the first text part; undefined if that is not JSON. */
function jsonIn(parts: readonly ContentBlock[]): unknown {
  try {
    return JSON.parse(parts.find((part) => part.type === 'text')?.text ?? '')
  } catch {
    return undefined
  }
}

const structuredOf = (answer: unknown): Pick<CallToolResult, 'structuredContent'> =>
  isRecord(answer) && Array.isArray(answer.content) && isRecord(answer.structuredContent)
    ? { structuredContent: answer.structuredContent }
    : {}

const refusal = (text: string): CallToolResult => ({ content: partsOf(text), isError: true })

export const textOf = (value: unknown): string =>
  isText(value) ? value : JSON.stringify(value, null, 2)

const partTypes: ReadonlySet<unknown> = new Set([
  'text',
  'image',
  'audio',
  'resource',
  'resource_link',
])

/** What an agent answered, as parts that MCP knows. One that has pictures or sounds answers `{ content: [parts] }`; all else is text. */
function partsOf(answer: unknown): ContentBlock[] {
  const { content } = (answer ?? {}) as { readonly content?: unknown }
  return isParts(content) ? content : [{ type: 'text', text: textOf(answer) }]
}

const isParts = (content: unknown): content is ContentBlock[] =>
  Array.isArray(content) &&
  content.length > 0 &&
  content.every((part: { readonly type?: unknown } | null) => partTypes.has(part?.type))
