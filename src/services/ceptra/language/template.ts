import { labelsNamed } from './analysis.js'
import type { Expression, Expressions } from './cel.js'
import { located } from './compile.js'
import type { Field } from './fields.js'

/** A label or an annotation: text with expressions in `{{ }}`. */
export interface Template {
  readonly name: string
  readonly parts: readonly (string | Expression)[]
}

/** Reads a map of templates. As in Prometheus, `$labels` are the labels and `$value` is the value.
 *  @param value the expression for `$value`; null when the condition reads no query. */
export function readTemplates(
  fields: Field,
  { expressions, labels }: { expressions: Expressions; labels: readonly string[] },
  value: string | null,
): Template[] {
  return fields.entries().map(([name, field]) => {
    if (!/^(?!__)[a-zA-Z_]\w*$/.test(name)) {
      field.fail(`invalid name "${name}" in ${fields.name}: use letters, digits and underscores`)
    }
    const parts = field
      .text()
      .split(/\{\{(.*?)\}\}/s)
      .map((text, position) => {
        if (position % 2 === 1) {
          const expression = located(field, () => expressions.compile(toCel(text, value, field)))
          const unknown = labelsNamed(expression.ast).find((label) => !labels.includes(label))
          if (unknown === undefined) return expression
          const known = labels.join(', ') || 'none'
          return field.fail(`${name}: no source declares the label ${unknown}; there are ${known}`)
        }
        return text.includes('{{') ? field.fail(`${name}: "{{" is not closed by "}}"`) : text
      })
    return { name, parts: parts.filter((part) => part !== '') }
  })
}

const toCel = (text: string, value: string | null, field: Field): string =>
  text.trim().replaceAll(/"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|\$(labels|value)\b/g, (token) => {
    if (token !== '$value') return token === '$labels' ? 'labels' : token
    return value ?? field.fail(`${field.name}: $value needs a condition that reads a query`)
  })
