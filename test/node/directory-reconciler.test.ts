import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import test from 'ava'

import { firstPartition } from '../../src/control-plane/apply-partition.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import { DirectoryReconciler } from '../../src/node/control/directory-reconciler.js'
import { Trash } from '../../src/node/replicas/copies.js'
import type { HeldPartitions } from '../../src/node/members/node-file.js'
import { OpenSlots } from '../../src/node/partitions/open-slots.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const orders = (created: number) => [
  firstPartition({ name: 'orders', machine: 'key-value', created, founders: [] }),
]

function holding(held: HeldPartitions, name: string, created: number | null): HeldPartitions {
  const { [name]: _, ...others } = held
  return created === null ? others : { ...others, [name]: created }
}

/** A data directory in which each creation of a partition writes its number. */
class Directory {
  /** Creations that began with no files, and those that found the files of another one. */
  readonly begun: number[] = []
  readonly mistaken: number[] = []
  readonly #path: string
  #held: HeldPartitions = {}

  constructor(path: string) {
    this.#path = path
  }

  /** The directory reconciler of a new process. @param fails whether a step, counted from 0, does not happen. */
  reconciler(fails: (step: number) => boolean = () => false): DirectoryReconciler {
    const trash = new Trash(this.#path)
    let [count, isOpen] = [0, false]
    const step = async (act: () => unknown): Promise<void> => {
      if (fails(count++)) throw new Error('the disk says no')
      await act()
    }
    return new DirectoryReconciler({
      machines: { 'key-value': () => new KeyValueMachine() },
      trash: {
        put: (creation) => step(() => trash.put(creation)),
        restore: (creation) => step(() => trash.restore(creation)),
      },
      held: () => this.#held,
      hold: (name, created) => step(() => (this.#held = holding(this.#held, name, created))),
      isOpen: () => isOpen,
      openSlots: new OpenSlots({ roomFor: () => Infinity }),
      open: ({ created }) => step(() => this.#open(created)).then(() => (isOpen = true)),
      close: () => step(() => (isOpen = false)),
      onProblem: () => undefined,
    })
  }

  get creation(): number | null {
    // The trash moves the folder on another thread, so it can vanish between two calls.
    try {
      return Number(readFileSync(join(this.#path, 'orders', 'log'), 'utf8'))
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
      throw error
    }
  }

  #open(created: number): void {
    if (this.creation === created) return
    if (this.creation === null) this.begun.push(created)
    else this.mistaken.push(created)
    mkdirSync(join(this.#path, 'orders'), { recursive: true })
    writeFileSync(join(this.#path, 'orders', 'log'), String(created))
  }
}

async function keep(
  reconciler: DirectoryReconciler,
  created: number,
): Promise<DirectoryReconciler> {
  reconciler.want(orders(created))
  await reconciler.settled()
  return reconciler
}

const steps = ['closing', 'trashing', 'forgetting', 'noting', 'restoring', 'opening']

for (const [at, name] of steps.entries()) {
  test(`after a crash before ${name}, each partition of one name has its own files, whichever is wanted then`, async (t) => {
    for (const [first, second] of [
      [2, 3],
      [3, 2],
    ] as const) {
      const directory = new Directory(temporaryDirectory(t))
      await keep(await keep(directory.reconciler(), 2), 3)
      await t.throwsAsync(
        keep(
          directory.reconciler((step) => step >= at),
          2,
        ),
      )

      await keep(await keep(directory.reconciler(), first), second)

      t.like(directory, { creation: second })
      t.deepEqual([directory.begun, directory.mistaken], [[2, 3], []])
    }
  })

  test(`a failure of ${name} is told, mixes no files, and is tried again`, async (t) => {
    const directory = new Directory(temporaryDirectory(t))
    await keep(directory.reconciler(), 2)
    const reconciler = directory.reconciler((step) => step === at)
    await t.throwsAsync(keep(reconciler, 3), { code: 'ERR_IO' })

    while (directory.creation !== 3) await pause(20)

    t.deepEqual([directory.begun, directory.mistaken], [[2, 3], []])
  })
}

test('a partition waits neither for one that hangs nor for one that fails', async (t) => {
  const opened = new Set<string>()
  let held: HeldPartitions = {}
  const reconciler = new DirectoryReconciler({
    machines: { 'key-value': () => new KeyValueMachine() },
    trash: new Trash(temporaryDirectory(t)),
    held: () => held,
    hold: (name, created) => Promise.resolve(void (held = holding(held, name, created))),
    isOpen: (name) => opened.has(name),
    openSlots: new OpenSlots({ roomFor: () => Infinity }),
    open: ({ name }) => {
      if (name === 'hangs') return new Promise(() => undefined)
      if (name === 'fails') return Promise.reject(new Error('the disk says no'))
      return Promise.resolve(opened.add(name))
    },
    close: (name) => Promise.resolve(void opened.delete(name)),
    onProblem: () => undefined,
  })
  const want = (...names: string[]): void =>
    reconciler.want(
      names.map((name) => firstPartition({ name, machine: 'key-value', created: 2, founders: [] })),
    )

  want('hangs', 'fails', 'first')
  await reconciler.settled('first')
  want('hangs', 'fails', 'second')
  await Promise.all([reconciler.settled('first'), reconciler.settled('second')])

  t.deepEqual([...opened], ['second'])
  t.deepEqual(Object.keys(held), ['hangs', 'fails', 'second'])
  await t.throwsAsync(reconciler.settled('fails'), { code: 'ERR_IO' })
})

test('the trash keeps files for a day, and no longer', async (t) => {
  const path = temporaryDirectory(t)
  await keep(await keep(new Directory(path).reconciler(), 2), 3)
  const left = async (hours: number): Promise<number> => {
    await new Trash(path).empty(Date.now() + hours * 3_600_000, () => Promise.resolve(true))
    return readdirSync(join(path, 'trash')).length
  }

  t.deepEqual([await left(24), await left(26)], [1, 0])
})
