import test from 'ava'
import { SecretFiles } from '../delivery/secret-files.js'
import type { SenderPorts } from '../delivery/sender.js'
import { Sender } from '../delivery/sender.js'
import type { EntryKind } from '../engine/entries.js'
import type { PartitionService } from '../partition/partition-service.js'
import { queries } from '../partition/queries.js'
import { LiveEngine } from './support/rules.js'
import { noteBundle, notes, Webhook } from './support/sinks.js'

for (const [answer, status] of [
  ['accepted', 200],
  ['refused', 400],
] as const) {
  test(`an alert that was ${answer} is not sent again while the log cannot record that`, async (t) => {
    const hook = await Webhook.start(t)
    hook.reply = ({ body }) => [body.includes('first') ? status : 200]
    const engine = new LiveEngine(noteBundle([{ url: hook.url, mode: 'structured' }]))
    engine.apply('remove', '{"name":"echo"}')
    engine.send(notes(['first', 'second']))
    let isFull = true
    const partition = {
      catchUp: () => Promise.resolve(),
      ask: (_: 'pending', argument: never) => queries.pending(engine.partition, argument),
      propose: (kind: EntryKind, body: string) =>
        isFull ? Promise.reject(new Error('the disk is full')) : engine.apply(kind, body),
    } as unknown as PartitionService
    const ports: SenderPorts = {
      nodeUrl: 'http://127.0.0.1',
      partition: null,
      secrets: new SecretFiles('secrets'),
      unrecorded: new Map(),
      signal: new AbortController().signal,
      log: () => undefined,
    }
    // Each run has a new sender, as after a loss of the leadership.
    const run = async (): Promise<void> => {
      for (const work of queries.sinks(engine.partition, null))
        await new Sender(work, ports).run(partition, () => true)
    }

    for (let attempt = 0; attempt < 3; attempt++)
      await t.throwsAsync(run, { message: 'the disk is full' })
    isFull = false
    await run()

    t.is(hook.requests.length, 2)
    t.is(hook.notes.at(-1), 'second')
    t.like(engine.view.sinks, [{ backlog: 0, refused: status === 400 ? 1 : 0 }])
  })
}
