import { AbsentRule } from './absent-rule.js'
import type { RuleContext, RuleRunner } from './evaluator.js'
import { Evaluator } from './evaluator.js'
import { ForRule } from './for-rule.js'
import { MatchRule } from './match-rule.js'
import { PatternRule } from './pattern-rule.js'
import { GraphRule } from './patterns/graph-rule.js'
import { SequenceRule } from './sequence-rule.js'
import { UnlessRule } from './unless-rule.js'

/** Makes a runner for each rule of a bundle. */
export const runnersOf = (context: RuleContext): RuleRunner[] =>
  context.bundle.rules.map((rule, position) => {
    const evaluator = new Evaluator(rule, position, context)
    if (rule.absentMs !== null) return new AbsentRule(evaluator, rule.absentMs)
    if (rule.forMs !== null) return new ForRule(evaluator, rule.forMs)
    if (rule.sequence?.pattern) {
      const Runner = context.bundle.dialect.scaled === true ? GraphRule : PatternRule
      return new Runner(evaluator, rule.sequence, rule.sequence.pattern)
    }
    if (rule.sequence !== null) return new SequenceRule(evaluator, rule.sequence)
    if (rule.unless !== null) return new UnlessRule(evaluator, rule.unless)
    return new MatchRule(evaluator)
  })
