import type { InputFile, InputOptions } from 'clustor/service'
import { Command } from 'commander'
import type { CeptraClient } from '../client.js'
import { messageOf } from '../errors.js'
import { RequestError } from '../http-request.js'
import type { MappingOptions } from '../ingest/mapping.js'
import type { Bundle } from '../language/bundle.js'
import type { Rule } from '../language/rules.js'
import { counted, describeEvent, note } from './describe.js'
import type { EventLine } from './event-file.js'
import { addEventFileFlags, EventFile } from './event-file.js'
import { findEvents } from './files.js'
import type { ServerOptions } from './server.js'
import { clientOf, withServer } from './server.js'
import { UncountedTally } from './uncounted.js'

interface LoadOptions extends ServerOptions, InputOptions, MappingOptions {
  readonly fromLine: number
}

/** An entry of the log has at most 1 MiB. It is sent once it has `requestBytes`, so the last line always fits. */
const lineBytesMax = 768 * 1024
const requestBytes = 255 * 1024

export function loadCommand(): Command {
  const command = new Command('load')
    .description('send the events of a file, and show the alerts that they trigger')
    .argument('<file>', 'NDJSON, a JSON array or CSV; - for standard input')
  addEventFileFlags(command)
  return withServer(command).action(load)
}

async function load(name: string, options: LoadOptions): Promise<void> {
  const file = findEvents(name)
  const client = clientOf(options)
  const bundles = await activeBundles(client)
  const events = await EventFile.open(file, options, {
    bundles,
    withoutTime: 'the time of the load is used',
    recordBytesMax: lineBytesMax,
  })
  const sender = new Sender(client, events.input, options.fromLine)
  try {
    for await (const lines of events.lines()) await sender.sendAll(lines)
  } catch (error) {
    const { totals, nextLine } = sender
    if (nextLine > 1)
      note(`${counted(totals.accepted, 'event')} accepted; continue with --from-line ${nextLine}`)
    throw error
  } finally {
    events.input.summarize()
  }
  const { accepted, duplicates, late, alerts, shown } = sender.totals
  const refused = events.input.skippedCount
  for (const sentence of sender.uncounted.sentences) note(sentence)
  if (late > 0)
    note(
      `${counted(late, 'event')} came when their window was over: is the file in the order of time? \`ceptra late\` lists them`,
    )
  if (shown < alerts) note(`${shown} of the alerts are shown; \`ceptra events\` lists the latest`)
  for (const name of await heldBundles(client, bundles))
    note(
      `bundle ${name} waits for senders that have fallen silent, so more alerts may follow; \`ceptra events\` lists them`,
    )
  console.log(
    `${accepted} accepted, ${counted(duplicates, 'duplicate')}, ${refused} rejected; ${counted(alerts, 'alert')}`,
  )
  if (refused > 0) process.exitCode = 1
}

/** The bundles only add to the summary, so a load goes on without those that it cannot read. */
async function activeBundles(client: CeptraClient): Promise<Bundle[]> {
  const { compileBundle } = await import('../language/bundle.js')
  const bundles: Bundle[] = []
  const { active } = await client
    .get<{ active: { name: string }[] }>('/v1/definitions')
    .catch((error: unknown) => {
      if (error instanceof RequestError) return { active: [] }
      throw error
    })
  for (const { name } of active) {
    try {
      bundles.push(compileBundle(await client.definition(name)))
    } catch (error) {
      note(`the fields of bundle ${name} are not checked: ${messageOf(error)}`)
    }
  }
  return bundles
}

/** The names of the bundles that have rules which wait for the watermark, and a sender that holds it further back than `lateness`. */
async function heldBundles(client: CeptraClient, bundles: readonly Bundle[]): Promise<string[]> {
  const waiting = bundles.filter(({ time, rules }) => time.wait || rules.some(waitsForWatermark))
  if (waiting.length === 0) return []
  // The events are stored, so a failure here must not fail the load.
  const { partitions } = await client.state().catch(() => ({ partitions: [] }))
  const views = partitions.flatMap((partition) => partition.bundles)
  const isHeld = ({ name, time }: Bundle): boolean =>
    views.some(
      (view) => view.name === name && (view.senders?.slowest?.behindMs ?? 0) > time.latenessMs,
    )
  return waiting.filter(isHeld).map(({ name }) => name)
}

const waitsForWatermark = ({ forMs, absentMs, unless, sequence }: Rule): boolean =>
  (forMs ?? absentMs ?? unless ?? sequence) !== null

class Sender {
  readonly #client: CeptraClient
  readonly #input: InputFile
  readonly totals = { accepted: 0, duplicates: 0, late: 0, alerts: 0, shown: 0 }
  readonly uncounted = new UncountedTally()
  /** The first position that is not known to be taken. */
  nextLine: number

  constructor(client: CeptraClient, input: InputFile, fromLine: number) {
    this.#client = client
    this.#input = input
    this.nextLine = fromLine
  }

  async sendAll(lines: readonly EventLine[]): Promise<void> {
    const batch: EventLine[] = []
    let batchBytes = 0
    for (const line of lines) {
      const bytes = Buffer.byteLength(line.text)
      if (bytes <= lineBytesMax) batch.push(line)
      if ((batchBytes += bytes + 1) < requestBytes) continue
      await this.#send(batch.splice(0))
      batchBytes = 0
      if (bytes > lineBytesMax) this.#input.skip(line, `longer than ${lineBytesMax} bytes as JSON`)
    }
    await this.#send(batch)
  }

  async #send(lines: readonly EventLine[]): Promise<void> {
    const last = lines.at(-1)
    if (last === undefined) return
    const answer = await this.#client.append(
      lines.map(({ text }) => text),
      { raw: true },
    )
    const { totals } = this
    totals.accepted += answer.accepted
    totals.late += answer.late.length
    totals.alerts += answer.fired
    totals.shown += answer.derived.filter(({ status }) => status === 'firing').length
    for (const item of (answer as Partial<typeof answer>).uncounted ?? [])
      this.uncounted.add(item, lines[item.offset]?.lineNumber ?? 0)
    for (const event of answer.derived) console.log(describeEvent(event))
    const divergent = answer.duplicates.filter((duplicate) => duplicate.divergent)
    const known = await this.#knownAsWritten(divergent.map(({ offset }) => lines[offset] ?? last))
    totals.duplicates += answer.duplicates.length - divergent.length + known.size
    const refusals = [
      ...answer.refused,
      ...divergent
        .filter(({ offset }) => !known.has(lines[offset] ?? last))
        .map(({ offset, index }) => ({
          offset,
          message: `another event had its id, at entry ${index}`,
        })),
    ]
    for (const { offset, message } of refusals.sort((a, b) => a.offset - b.offset)) {
      this.nextLine = (lines[offset] ?? last).position
      this.#input.skip(lines[offset] ?? last, message)
    }
    this.nextLine = last.position + 1
  }

  /** Of lines whose ids are taken, those that another sender has appended as the file has them, with their long numbers unquoted. */
  async #knownAsWritten(lines: readonly EventLine[]): Promise<Set<EventLine>> {
    const quoted = lines.filter((line) => line.unquoted !== null)
    if (quoted.length === 0) return new Set()
    const { duplicates } = await this.#client.append(
      quoted.map(({ unquoted }) => unquoted ?? ''),
      { raw: true },
    )
    return new Set(
      duplicates.flatMap(({ offset, divergent }) => (divergent ? [] : (quoted[offset] ?? []))),
    )
  }
}
