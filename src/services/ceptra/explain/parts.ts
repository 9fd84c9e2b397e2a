import { toPlain } from '../language/cel.js'
import type { Rule } from '../language/rules.js'

/** A condition of a rule, and what it came to. */
export interface Part {
  readonly expression: string
  /** Null when it has no value, as with a missing field; `error` says why. */
  readonly value: unknown
  readonly error?: string
}

/** The conditions that a rule joins with `&&`, each by itself: whoever asks why it did not fire sees which one was in the way. */
export function partsOf({ expressions, when, sequence }: Rule, variables: object): Part[] {
  return (sequence?.steps.map(({ source }) => source) ?? conjuncts(when.source)).map((source) => {
    if (sequence?.pattern && /\bsteps[.[]/.test(source)) {
      return { expression: source, value: null, error: 'it depends on the earlier steps' }
    }
    try {
      return { expression: source, value: toPlain(expressions.compile(source).evaluate(variables)) }
    } catch (error) {
      const message = error instanceof Error ? (error.message.split('\n')[0] ?? '') : String(error)
      return { expression: source, value: null, error: message }
    }
  })
}

/** Splits at each `&&` that stands outside of parentheses and quotes; a condition with `||` beside them stays whole. */
export function conjuncts(source: string): string[] {
  const parts: string[] = []
  let depth = 0
  let start = 0
  for (const { 0: token, index } of source.matchAll(
    /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|&&|\|\||[?([{}\])]/g,
  )) {
    if ('([{'.includes(token)) depth++
    else if (')]}'.includes(token)) depth--
    else if (depth === 0 && (token === '||' || token === '?')) return [source.trim()]
    else if (depth === 0 && token === '&&') {
      parts.push(source.slice(start, index).trim())
      start = index + token.length
    }
  }
  return [...parts, source.slice(start).trim()]
}
