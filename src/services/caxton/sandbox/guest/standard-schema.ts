// Reads the schemas of zod and other libraries through their common interface: https://standardschema.dev.

interface Issue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[]
}

interface Result {
  readonly value?: unknown
  readonly issues?: readonly Issue[]
}

export interface StandardSchema {
  readonly validate: (value: unknown) => Result | Promise<Result>
  readonly jsonSchema?: { readonly input: (options: object) => object }
}

type Shape = readonly (readonly [name: string, schema: StandardSchema])[]

/** Accepts a library's schema, or an object of them, such as `{ amount: z.number() }`. @returns undefined for a JSON Schema. */
export function standardSchemaOf(given: unknown): StandardSchema | undefined {
  if (given === null || given === undefined) return undefined
  const own = interfaceOf(given)
  // The result of `z.toJSONSchema` has the interface too, as a hidden property of a plain object.
  const isJsonSchema =
    Object.getPrototypeOf(given) === Object.prototype && !Object.keys(given).includes('~standard')
  if (own !== undefined) return isJsonSchema ? undefined : own
  const fields = Object.entries(given).map(([name, field]) => [name, interfaceOf(field)] as const)
  const isShape = fields.length > 0 && fields.every(([, schema]) => schema !== undefined)
  if (!isShape) return undefined
  return {
    validate: (value) => validateShape(fields as Shape, value),
    jsonSchema: { input: () => shapeToJsonSchema(fields as Shape) },
  }
}

/** Whether a JSON value contains a library's schema, which would be serialized as the library's internals. */
export function containsLibrarySchema(given: unknown): boolean {
  if (typeof given !== 'object' || given === null) return false
  if (interfaceOf(given) !== undefined) return standardSchemaOf(given) !== undefined
  return !('toJSON' in given) && Object.values(given).some(containsLibrarySchema)
}

/** Describes the values that a schema accepts. @throws if its library cannot do that. */
export function toJsonSchema({ jsonSchema }: StandardSchema): object {
  if (jsonSchema === undefined) throw new Error('its library has no Standard JSON Schema support')
  return jsonSchema.input({ target: 'draft-2020-12', libraryOptions: { unrepresentable: 'any' } })
}

export function describeIssue({ path = [], message }: Issue): string {
  const keys = path.map((part) => String(typeof part === 'object' ? part.key : part))
  return keys.length === 0 ? message : `${keys.join('.')}: ${message}`
}

const interfaceOf = (given: unknown): StandardSchema | undefined =>
  (given as { '~standard'?: StandardSchema } | null | undefined)?.['~standard']

async function validateShape(shape: Shape, given: unknown): Promise<Result> {
  const value: Record<string, unknown> = {}
  const issues: Issue[] = []
  for (const [name, schema] of shape) {
    const result = await schema.validate((given as Record<string, unknown>)[name])
    if (result.value !== undefined) value[name] = result.value
    for (const { message, path = [] } of result.issues ?? [])
      issues.push({ message, path: [name, ...path] })
  }
  return issues.length === 0 ? { value } : { issues }
}

function shapeToJsonSchema(shape: Shape): object {
  const properties = shape.map(
    ([name, schema]) => [name, asProperty(name, toJsonSchema(schema))] as const,
  )
  const required = shape.filter(
    ([, schema]) => (schema.validate(undefined) as Result).issues !== undefined,
  )
  return {
    type: 'object',
    properties: Object.fromEntries(properties),
    required: required.map(([name]) => name),
  }
}

/** The references of a recursive schema count from the root, which becomes the enclosing object. */
function asProperty(name: string, schema: object): unknown {
  return JSON.parse(JSON.stringify({ ...schema, $schema: undefined }), (key, value: unknown) =>
    key === '$ref' && typeof value === 'string' && value.startsWith('#')
      ? `#/properties/${name}${value.slice(1)}`
      : value,
  )
}
