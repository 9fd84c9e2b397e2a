import { fromJsonSchema } from '@modelcontextprotocol/server'

const validatorsMax = 1_000
const validators = new Map<string, ReturnType<typeof fromJsonSchema>>()

/** Checks a value against a JSON Schema, both given as text. @returns what is wrong with it, or ''. */
export async function validate(schema: string, value: string): Promise<string> {
  if (validators.size >= validatorsMax) validators.clear()
  // The library shares schemas by their `$id`, under which one agent could replace that of another.
  const validator =
    validators.get(schema) ??
    fromJsonSchema({ ...(JSON.parse(schema) as object), $id: undefined } as object)
  validators.set(schema, validator)
  const { issues = [] } = await validator['~standard'].validate(JSON.parse(value))
  return issues.map(({ message }) => message).join('; ')
}
