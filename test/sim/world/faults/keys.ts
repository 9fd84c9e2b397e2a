/** Changes of the encryption keys (docs/guide/keys.md). */
import { readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween } from '../../../../src/base/random.js'
import { rotateKeyFile } from '../../../../src/wal/key-file.js'
import { succeed } from '../../../campaign/operations/commands.js'
import { anyOf } from '../../../campaign/plan.js'
import { describeError, eventually, expect } from '../../../campaign/violation.js'
import type { FaultContext } from '../fault-context.js'
import { keysFile } from '../settings.js'
import { check } from '../workload/checks.js'
import { inject, untilStarted } from './liveness.js'
import { replacedCopies } from './storm.js'

type KeyTable = Record<'dek' | 'mac', Record<string, string>>

/** Adds an epoch to the key file, and activates it. @returns that epoch. */
export async function activateNewKeys(step: FaultContext): Promise<number> {
  const { activeDek } = rotateKeyFile(keysFile)
  await untilActivated(step)
  return activeDek
}

/** Several rotations, because what each one costs adds up. With the variant `during a fault`, a fault begins at some moment of each activation. */
export async function rotateKeys(step: FaultContext): Promise<void> {
  const { nodes, random, variant } = step
  using _manager = nodes.manageServices()
  const count = variant === 'calm' ? integerBetween(random, 3, 5) : integerBetween(random, 1, 2)
  for (let left = count; left > 0; left--) {
    const { activeDek: epoch } = rotateKeyFile(keysFile)
    if (variant === 'during a fault') {
      const attempt = sleep(100).then(() => tryActivation(step))
      await sleep(integerBetween(random, 1, 150))
      const heal = inject(step, anyOf(random, nodes.names))
      await Promise.all([attempt, sleep(integerBetween(random, 500, 4_000))])
      heal()
      await untilStarted(step, nodes.names)
    }
    await untilActivated(step)
    await untilAllWriteWith(step, epoch)
    await step.operator.converge()
  }
}

/** The operator removes all keys but the newest from the file. The nodes must refuse that while a log needs one of them.
 *  If they accept it, the file must suffice for their next start. The backup needs the old keys, so they are put back in the end. */
export async function retireKeys(step: FaultContext): Promise<void> {
  const { operator, nodes, note, variant } = step
  await operator.resumeDrained()
  const epoch = await activateNewKeys(step)
  await untilAllWriteWith(step, epoch)
  if (variant === 'reencrypted') await reencrypt(step)
  const [complete, before] = [readFileSync(keysFile, 'utf8'), replacedCopies(step)]
  const table = JSON.parse(complete) as KeyTable
  const [dek, mac] = [table.dek, table.mac].map((keys) => ({ [epoch]: keys[epoch] }))
  writeFileSync(keysFile, JSON.stringify({ ...table, dek, mac }))
  const refusal = await tryActivation(step)
  note(`old keys: ${refusal === null ? 'retired' : 'still needed'}`)
  operator.journal.write('operator', `retire the keys before epoch ${epoch}: ${refusal ?? 'done'}`)
  if (refusal === null) {
    check(variant === 'reencrypted', 'the nodes have accepted keys that cannot read their logs')
    await Promise.all(nodes.names.map((name) => nodes.restart(name)))
    await operator.convergeUnaided()
  }
  writeFileSync(keysFile, complete)
  await untilActivated(step)
  const replaced = replacedCopies(step).find((copy) => !before.includes(copy))
  check(replaced === undefined, `a replica was replaced because a key was retired: ${replaced}`)
}

/** Rewrites the logs of one node after the other. The snapshots are replaced too: a node checks only those of sleeping partitions. */
async function reencrypt({ operator, nodes, note }: FaultContext): Promise<void> {
  for (const name of nodes.names) {
    await nodes.stop(name)
    await succeed(nodes, 'log', 'reencrypt', nodes.dataDir(name))
    note(`log reencrypt: ${name}`)
    nodes.launch(name)
    await operator.convergeUnaided()
  }
  for (const partition of [
    '_control',
    ...operator.live.keys(),
    ...operator.otherPartitions.keys(),
  ]) {
    for (const name of operator.placement(partition).holders) {
      await eventually(`${name} takes a snapshot of ${partition}`, () =>
        nodes.ask([name], (client) => client.operate(partition, { operation: 'snapshot' })),
      )
    }
  }
}

/** @returns why the activation has failed; null if it has succeeded. */
const tryActivation = ({ nodes }: FaultContext): Promise<string | null> =>
  nodes
    .ask(nodes.names, ({ cluster }) => cluster.activateKeys({ timeoutMs: 3_000 }))
    .then(() => null, describeError)

async function untilActivated({ nodes, note }: FaultContext): Promise<void> {
  await eventually('the keys are activated', () =>
    nodes.ask(nodes.names, ({ cluster }) => cluster.activateKeys()),
  )
  note('keys are activated: all nodes')
}

function untilAllWriteWith({ nodes }: FaultContext, epoch: number): Promise<void> {
  return eventually(`all nodes write with key epoch ${epoch}`, async () => {
    const rows = await nodes.ask(nodes.names, ({ cluster }) => cluster.keys())
    for (const { node, active, problem } of rows)
      expect(active === epoch && problem === null, `${node} has ${active}: ${problem}`)
  })
}
