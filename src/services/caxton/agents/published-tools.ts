/** Decides what MCP clients see of a script's tools. One malformed field would make a client reject the list of all agents' tools,
 *  so such a field is left out with a warning. */
import { gateClosed } from '../base/errors.js'
import { isListOf, isRecord, isText } from '../base/json.js'
import { offersCharactersMax } from '../sandbox/inspection.js'
import type { DeclaredTool } from '../sandbox/protocol.js'
import { isAtLeast, portableTurnsGate } from '../state/commands.js'
import type { Format } from '../state/commands.js'
import type { Tool } from '../state/types.js'

interface Context {
  readonly agent: string
  readonly format: Format
  readonly compiles: (schema: object) => Promise<boolean>
}

const hints = ['readOnlyHint', 'destructiveHint', 'idempotentHint', 'openWorldHint']
const optionalFields = [
  { field: 'title', isValid: isText, expected: 'text' },
  {
    field: 'annotations',
    isValid: isAnnotations,
    expected: 'an object whose hints are true or false, and whose title is text',
  },
  { field: 'outputSchema', isValid: isObjectSchema, expected: 'a valid schema of an object' },
] as const
const gateRemedy = `it needs the feature gate ${portableTurnsGate}; deploy again after \`caxton cluster upgrade finalize\``

/** @throws CaxtonError ERR_GATE_CLOSED for `validateInput` while a node may still ignore it. */
export async function publishTools(
  declared: readonly DeclaredTool[],
  context: Context,
): Promise<{ tools: Tool[]; warnings: string[] }> {
  const isGateOpen = isAtLeast(context.format, 7)
  const tools: Tool[] = []
  const warnings: string[] = []
  let characters = 0
  for (const given of declared) {
    const { name, description, inputSchema, hasLibrarySchema } = given
    const subject = `${context.agent}, tool ${name}`
    if (given.validateInput === true && !isGateOpen)
      throw gateClosed(`${subject}: validateInput needs`, portableTurnsGate)
    for (const warning of given.warnings ?? []) warnings.push(`${subject}: ${warning}`)
    const omit = (field: string, reason: string): void => {
      warnings.push(`${subject}: ${field} is not published: ${reason}`)
    }
    const tool: Tool = { name, ...(description !== undefined && { description }) }
    if (hasLibrarySchema !== true) Object.assign(tool, inputSchema && { inputSchema })
    else if (isGateOpen) Object.assign(tool, inputSchema && { inputSchema, hasLibrarySchema })
    else omit('inputSchema', gateRemedy)
    for (const { field, isValid, expected } of optionalFields) {
      const value = given[field]
      if (value === undefined) continue
      characters += JSON.stringify(value).length
      if (!isGateOpen) omit(field, gateRemedy)
      else if (characters > offersCharactersMax)
        omit(
          field,
          `the titles, annotations and output schemas exceed ${offersCharactersMax} characters`,
        )
      else if (await isValid(value, context)) Object.assign(tool, { [field]: value })
      else omit(field, `it must be ${expected}`)
    }
    tools.push(tool)
  }
  return { tools, warnings }
}

function isAnnotations(value: unknown): boolean {
  return (
    isRecord(value) &&
    (value.title === undefined || isText(value.title)) &&
    hints.every((hint) => value[hint] === undefined || typeof value[hint] === 'boolean')
  )
}

async function isObjectSchema(value: unknown, { compiles }: Context): Promise<boolean> {
  if (!isRecord(value)) return false
  const { type, properties = {}, required = [] } = value
  const hasProperties = isRecord(properties) && Object.values(properties).every(isRecord)
  return type === 'object' && hasProperties && isListOf(required, isText) && compiles(value)
}
