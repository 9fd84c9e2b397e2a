import type { Expression } from '../language/cel.js'
import { variablePathOf } from '../language/payload-fields.js'
import type { Quick } from '../language/quick.js'
import { compileQuick } from '../language/quick.js'
import type { Health } from './health.js'

interface Sample {
  readonly slot: number
  readonly expression: Expression
  readonly health: Health | undefined
}

/** Samples that compare one field with constants of one type. */
interface Group<Item> {
  readonly read: Quick
  readonly type: string
  readonly members: Item[]
  readonly byConstant: Map<unknown, Item[]>
}

/** A lookup does not pay for fewer. */
const membersMin = 4

/** Replaces many samples of the form `payload.code == 7` by one lookup. No result depends on it. */
export class SampleIndex<Item extends Sample> {
  readonly #groups: readonly Group<Item>[]
  readonly #others: readonly Item[]

  constructor(samples: readonly Item[]) {
    this.#groups = groupsOf(samples).filter(({ members }) => members.length >= membersMin)
    const indexed = new Set(this.#groups.flatMap(({ members }) => members))
    this.#others = samples.filter((sample) => !indexed.has(sample))
  }

  /** The samples that have to be evaluated, in their order. The others are false, which their health is told. */
  select(variables: object): readonly Item[] {
    if (this.#groups.length === 0) return this.#others
    const selected = [...this.#others]
    for (const { read, type, members, byConstant } of this.#groups) {
      const value = read(variables)
      const candidates = typeof value === type ? (byConstant.get(value) ?? []) : members
      let next = 0
      for (const member of members) {
        if (next < candidates.length && member === candidates[next]) next++
        else member.health?.note(member.expression, variables, false)
      }
      selected.push(...candidates)
    }
    return selected.sort((a, b) => a.slot - b.slot)
  }
}

function groupsOf<Item extends Sample>(samples: readonly Item[]): Group<Item>[] {
  const groups = new Map<string, Group<Item>>()
  for (const sample of samples) {
    const { op, args } = sample.expression.ast
    if (op !== '==' || args[1].op !== 'value') continue
    const [path, read, literal] = [variablePathOf(args[0]), compileQuick(args[0]), args[1].args]
    const constant = typeof literal === 'bigint' ? Number(literal) : literal
    const type = typeof constant
    if (path === null || read === null || (type !== 'string' && !Number.isSafeInteger(constant)))
      continue
    const key = JSON.stringify([path, type])
    const group: Group<Item> = groups.get(key) ?? { read, type, members: [], byConstant: new Map() }
    groups.set(key, group)
    group.members.push(sample)
    group.byConstant.set(constant, [...(group.byConstant.get(constant) ?? []), sample])
  }
  return [...groups.values()]
}
