/** `${NAME}` and `${NAME:-default}` in the configuration and in app.yaml. */
import { randomUUID } from 'node:crypto'
import { isPair, isScalar, isSeq, parse, Scalar, visit } from 'yaml'
import type { Document } from 'yaml'
import { isMergeKey, parseYaml } from './yaml-file.js'

const reference = /\$\{(\w+)(?::-([^}\n]*))?\}/g

/** As in a shell, a default also replaces an empty value. @param unset gives the text for a variable that has neither. */
export function substitute(
  text: string,
  environment: NodeJS.ProcessEnv,
  unset: (variable: string) => string,
): string {
  return text.replace(reference, (_, variable: string, fallback: string | undefined) => {
    const value = environment[variable]
    if (fallback !== undefined && (value ?? '') === '') return fallback
    return value ?? unset(variable)
  })
}

interface Substitution {
  readonly expand: (text: string) => string
  /** Whether the value at a dotted path is something other than text: a number, a list, a whole section. */
  readonly isTyped: (key: string) => boolean
}

/** Parses YAML and then substitutes, so that comments are ignored and a value cannot change the structure of the file.
 *  @returns undefined when the file is not YAML before substitution. */
export function parseWithVariables(
  text: string,
  { expand, isTyped }: Substitution,
): Document | undefined {
  // The braces of an unquoted reference are YAML syntax inside [ ] and { }, so a plain word stands in for it.
  const mark = `v${randomUUID().replaceAll('-', '')}`
  const references: string[] = []
  const document = parseYaml(
    text.replace(reference, (found) => `${mark}${references.push(found) - 1}_`),
  )
  if (document.errors.length > 0) return undefined
  const standIn = new RegExp(`${mark}(\\d+)_`, 'g')
  const replaced: (() => void)[] = []
  visit(document, {
    Scalar(position, scalar, ancestors) {
      if (typeof scalar.value !== 'string' || !scalar.value.includes(mark)) return
      const value = scalar.value.replace(standIn, (_, index: string) =>
        expand(references[Number(index)] ?? ''),
      )
      const parent = ancestors.at(-1)
      scalar.value = value
      scalar.source = value
      if (scalar.type !== Scalar.PLAIN || position === 'key') return
      if (!isSeq(parent)) {
        const keys = ancestors
          .filter(isPair)
          .filter(({ key }) => !isMergeKey(key))
          .map(({ key }) => String(key))
        if (value === '' || isTyped(keys.join('.'))) scalar.value = parseOrKeep(value)
      } else if (parent.flow === true) {
        // `[${SEEDS}]` is a list of as many items as the variable has between commas.
        const items = value.split(',').map((item) => item.trim())
        replaced.push(() => {
          parent.items = parent.items.flatMap((item) =>
            isScalar(item) && item === scalar ? items.filter((each) => each !== '') : [item],
          )
        })
      }
    },
  })
  for (const replace of replaced) replace()
  return document
}

function parseOrKeep(text: string): unknown {
  try {
    return parse(text, { logLevel: 'error' })
  } catch {
    return text
  }
}
