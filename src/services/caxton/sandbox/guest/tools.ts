// Interprets the fields of the tools that an agent exports.
import type { DeclaredTool } from '../protocol.js'
import type { AgentModule, Handler, Offer } from './offers.js'
import {
  containsLibrarySchema,
  describeIssue,
  standardSchemaOf,
  toJsonSchema,
} from './standard-schema.js'

const knownFields = [
  'title',
  'description',
  'inputSchema',
  'validateInput',
  'outputSchema',
  'annotations',
  'run',
]

/** What a deployment learns about a tool. */
export function declarationOf(tool: Offer): Partial<Record<keyof DeclaredTool, unknown>> {
  // A tool's name is its key, but tools that are made from a list often repeat it.
  const warnings = Object.keys(tool)
    .filter((field) => field !== 'name' && !knownFields.includes(field))
    .map((field) => `the field ${field} is ignored; known are ${knownFields.join(', ')}`)
  const read = (field: string): unknown => {
    try {
      const schema = standardSchemaOf(tool[field])
      const value = schema === undefined ? tool[field] : toJsonSchema(schema)
      if (value === undefined) return undefined
      const text = JSON.stringify(value)
      if (containsLibrarySchema(value))
        warnings.push(
          `${field} has a zod schema inside plain JSON; it is not converted there, so use one form for the whole schema`,
        )
      return JSON.parse(text)
    } catch (error) {
      warnings.push(
        `${field} is not published: ${(error as Error).message}; use plain JSON, or a schema of zod 4.2 or later`,
      )
      return undefined
    }
  }
  const hasLibrarySchema = standardSchemaOf(tool.inputSchema) !== undefined
  const validateInput = validatingHandlerOf(tool) !== undefined
  if (hasLibrarySchema && !validateInput && tool.validateInput !== false)
    warnings.push(
      'its arguments are not checked against inputSchema; set validateInput: true beside run, or false if the agent checks them',
    )
  if (!hasLibrarySchema && tool.validateInput === true)
    warnings.push(
      'validateInput is ignored without a zod schema; a JSON Schema is checked only for MCP clients',
    )
  return {
    title: read('title'),
    inputSchema: read('inputSchema'),
    outputSchema: read('outputSchema'),
    annotations: read('annotations'),
    hasLibrarySchema,
    validateInput,
    warnings,
  }
}

/** Makes the tools with `validateInput` parse their arguments before they run. */
export function withValidatedTools(agent: AgentModule): AgentModule {
  const validated = Object.entries(agent.tools ?? {}).flatMap(([name, tool]) => {
    const run = validatingHandlerOf(tool)
    return run === undefined ? [] : [[name, { ...tool, run }] as const]
  })
  if (validated.length === 0) return agent
  return { ...agent, tools: { ...agent.tools, ...Object.fromEntries(validated) } }
}

/** Wrong arguments are a result and not a failed turn, because the caller can correct them. */
function validatingHandlerOf(tool: Offer | undefined): Handler | undefined {
  if (tool?.validateInput !== true || typeof tool.run !== 'function') return undefined
  const run = tool.run as Handler
  const schema = standardSchemaOf(tool.inputSchema)
  if (schema === undefined) return undefined
  return async (given, ctx) => {
    const { value, issues } = await schema.validate(given)
    if (issues === undefined) return run(value, ctx)
    const text = `the arguments are not valid: ${issues.map(describeIssue).join('; ')}`
    return { content: [{ type: 'text', text }], isError: true }
  }
}
