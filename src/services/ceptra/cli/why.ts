import { Command } from 'commander'
import type { AlertExplanation, EventExplanation } from '../client.js'
import type { Contribution, Explanation } from '../explain/evidence.js'
import { printDeliveries } from './deliveries.js'
import { describeEvent, moment, shown } from './describe.js'
import { describeHealth } from './health.js'
import type { ServerOptions } from './server.js'
import { clientOf, withServer } from './server.js'

interface WhyOptions extends ServerOptions {
  readonly rule?: string
  readonly event?: string
  readonly json?: true
}

/** `why ID`, `why --rule R`, and `why --rule R --event E`. */
export function whyCommand(): Command {
  const command = new Command('why')
    .description('show the events that caused an alert, or why a rule did not fire for an event')
    .argument('[id]', 'the id of an alert')
    .option('--rule <name>', 'show the health of a rule; with --event, what it made of that event')
    .option('--event <id>', 'with --rule: the id of an event')
    .option('--json', 'print the full explanation as JSON')
  return withServer(command).action(async (id: string | undefined, options: WhyOptions) => {
    const { rule, event } = options
    const client = clientOf(options)
    if (id !== undefined) print(await client.why(id), options)
    else if (rule !== undefined && event !== undefined)
      print(await client.whyNot(rule, event), options)
    else if (rule !== undefined) {
      const health = await client.health(rule)
      if (options.json) console.log(JSON.stringify({ health }, null, 2))
      else
        console.log(
          health === null
            ? 'define its bundle again to get the health of this rule'
            : describeHealth(health),
        )
    } else
      throw new Error('name an alert, or a rule and an event: ceptra why --rule NAME --event ID')
  })
}

function print(explanation: EventExplanation | AlertExplanation, { json }: WhyOptions): void {
  if (json) {
    console.log(JSON.stringify(explanation, null, 2))
    return
  }
  if ('derived' in explanation) printAlert(explanation)
  else printEvent(explanation)
  for (const { expression, value, error } of explanation.parts) {
    console.log(
      `  ${error === undefined ? JSON.stringify(value) : `no value (${error})`}: ${expression}`,
    )
  }
  for (const [name, value] of Object.entries(explanation.readings)) {
    console.log(`  ${name} = ${value ?? 'no value'}`)
  }
  printContributions(explanation)
  if ('deliveries' in explanation) printDeliveries(explanation.deliveries)
}

function printAlert({ derived, confirmed, cause }: AlertExplanation): void {
  const { event, bundle } = derived
  console.log(describeEvent(event))
  console.log(`rule ${event.rule}, version ${event.defversion} of ${bundle}`)
  if (cause !== undefined) console.log(cause)
  console.log(
    confirmed
      ? 'computed again from the log, its values are the same'
      : 'computed again from the log, its values DIFFER from those it was made with',
  )
}

function printEvent(explanation: EventExplanation): void {
  const { event, taken, uncounted, matched, provisos, health } = explanation
  if (health && health.failed > 0) console.log(describeHealth(health))
  console.log(`${event.id} of ${event.time}`)
  if (!taken) console.log('no source of the bundle takes this event')
  else console.log(matched ? 'the rule matched' : 'the rule did not match')
  if (matched) for (const proviso of provisos) console.log(proviso)
  for (const { reason, message } of uncounted) {
    console.log(`not counted (${reason.replaceAll('_', ' ')}): ${message}`)
  }
}

function printContributions({ contributions, contributionCount, cause }: Explanation): void {
  const where = cause === undefined ? 'in the window' : 'behind it'
  console.log(`${contributionCount} ${contributionCount === 1 ? 'event' : 'events'} ${where}:`)
  for (const contribution of contributions.slice(-20)) console.log(`  ${line(contribution)}`)
  if (contributionCount > 20)
    console.log(`  and ${contributionCount - 20} before; --json has up to 1,000`)
}

function line({ time, id, payload, role }: Contribution): string {
  const text = JSON.stringify(payload)
  return `${moment(time)}  ${shown(id)}  ${role === undefined ? '' : `(${role})  `}${text.length > 140 ? `${text.slice(0, 139)}…` : text}`
}
