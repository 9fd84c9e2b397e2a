/** Which combinations a range of seeds has reached. Only steps that ran count, and not those that were planned or not applicable. */
import { allSettings, possibleSettings } from './settings.js'
import type { Setting } from './settings.js'
import { isPossibleWith, worldStepKinds } from './step-table.js'
import type { WorldStepKind } from './step-table.js'

export class Pairs {
  readonly #reached = new Set<string>()

  /** @param steps in the order in which they ran. */
  add(settings: readonly Setting[], steps: readonly WorldStepKind[]): void {
    for (const [at, step] of steps.entries()) {
      for (const setting of settings) this.#reached.add(`with ${setting}/${step}`)
      for (const earlier of steps.slice(0, at)) this.#reached.add(`after ${earlier}/${step}`)
    }
  }

  /** One line for each setting and each step, with the steps that could have run with it or after it, and have not. */
  describeMissing(): string[] {
    const withSettings = allSettings.map((setting): Row => [
      `with ${setting}`,
      possibleSettings.filter((world) => world.includes(setting)),
    ])
    const afterSteps = worldStepKinds.map((kind): Row => [
      `after ${kind}`,
      possibleSettings.filter((world) => isPossibleWith(world, kind)),
    ])
    return [
      ...this.#describe('a setting and a step', withSettings),
      ...this.#describe('two steps', afterSteps),
    ]
  }

  #describe(subject: string, rows: readonly Row[]): string[] {
    let [possibleCount, missingCount] = [0, 0]
    const lines = rows.flatMap(([label, among]) => {
      const possible = worldStepKinds.filter((kind) =>
        among.some((world) => isPossibleWith(world, kind)),
      )
      const missing = possible.filter((kind) => !this.#reached.has(`${label}/${kind}`))
      possibleCount += possible.length
      missingCount += missing.length
      return missing.length === 0 ? [] : `  ${label}: ${missing.join(', ')}`
    })
    return [`not reached: ${missingCount} of ${possibleCount} pairs of ${subject}`, ...lines]
  }
}

/** The first half of some pairs, and the settings that allow it. */
type Row = readonly [label: string, worlds: readonly (readonly Setting[])[]]
