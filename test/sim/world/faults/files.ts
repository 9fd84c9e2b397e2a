/** Damage to one file of one node. */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween } from '../../../../src/base/random.js'
import type { Random } from '../../../../src/base/random.js'
import { anyOf } from '../../../campaign/plan.js'
import { NotApplicable } from '../../../campaign/step-context.js'
import { describeError } from '../../../campaign/violation.js'
import type { FaultContext } from '../fault-context.js'
import { Directory } from '../runtime/inodes.js'
import type { File } from '../runtime/inodes.js'
import type { Machine } from '../runtime/machine.js'
import { typedPartition } from '../workload/tally.js'

/** Paths relative to a data directory, and their files. Those in `walDir` begin with `../wal`. */
type Files = ReadonlyMap<string, File>

/** These hold no data. */
const unusedFiles = /(^|\/)(admin\.sock|LOCK)$/

/** SQLite has no page checksums, so it may serve wrong data from a changed file. */
const uncheckedFiles = /state\.db/

/** Stops the node, damages a file, and starts the node after it has missed some writes. The cluster must heal.
 *
 *  The only copy of a partition may refuse to start instead, but must then change nothing: with the file put back, all is there. */
export async function damageFile(step: FaultContext): Promise<void> {
  const { operator, nodes, node, random, variant } = step
  await operator.resumeDrained()
  await nodes.stop(node, anyOf(random, ['SIGKILL', 'SIGTERM']))
  const damage = drawDamage(step)
  if (damage === null) {
    nodes.launch(node)
    throw new NotApplicable('no file has an earlier version')
  }
  const file = path.join(nodes.dataDir(node), damage.name)
  const intact = readFileSync(file)
  const isOnlyCopy = affectsOnlyCopy(step, damage.name)
  operator.journal.write('fault', `${variant} ${file}${damage.detail}`)
  step.note(`${variant}: ${kindOf(damage.name)}${isOnlyCopy ? ' of an only copy' : ''}`)
  put(step, file, damage.bytes)
  await sleep(integerBetween(random, 100, 2_000))
  nodes.launch(node)
  if (await (isOnlyCopy ? operator.healsItself() : healsWithRemedies(step))) return
  await nodes.stop(node)
  step.note('the file is put back')
  if (existsSync(path.dirname(file))) put(step, file, intact)
  nodes.launch(node)
}

async function healsWithRemedies(step: FaultContext): Promise<boolean> {
  try {
    await step.operator.converge()
    return true
  } catch (error) {
    step.fail(describeError(error))
    return false
  }
}

interface Damage {
  readonly name: string
  /** Null removes the file. */
  readonly bytes: Buffer | null
  readonly detail: string
}

/** The file belongs to the node itself or to one partition, usually that of the step. */
function drawDamage(step: FaultContext): Damage | null {
  const { machine, random, variant, volumeCopies, partition } = step
  const folder = anyOf(random, [partition, partition, partition, '_control', typedPartition])
  const isCandidate = (name: string): boolean =>
    concerns(name, folder) && (variant === 'remove' || !uncheckedFiles.test(name))
  const files = new Map([...filesOn(volumeOf(machine))].filter(([name]) => isCandidate(name)))
  if (variant === 'remove')
    return { name: drawFile(random, [...files.keys()]), bytes: null, detail: '' }
  if (variant === 'flip') {
    const name = drawFile(
      random,
      [...files.keys()].filter((each) => files.get(each)!.size > 0),
    )
    return { name, ...flipBit(random, files.get(name)!.read()) }
  }
  const earlier = filesOn(anyOf(random, volumeCopies))
  const changed = [...earlier].flatMap(([name, file]) =>
    files.get(name)?.read().equals(file.read()) === false ? name : [],
  )
  if (changed.length === 0) return null
  const name = drawFile(random, changed)
  return { name, bytes: earlier.get(name)!.read(), detail: '' }
}

/** The directories of a machine, on whichever disk. */
export const volumeOf = ({ disk, logDisk }: Machine): Directory =>
  logDisk === null ? disk.root : Directory.of([...disk.root.entries, ['wal', logDisk.root]])

function filesOn(volume: Directory): Files {
  const below = (directory: Directory, parent: string): [string, File][] =>
    [...directory.entries].flatMap(([name, inode]): [string, File][] =>
      inode instanceof Directory ? below(inode, `${parent}${name}/`) : [[parent + name, inode]],
    )
  const files = Object.entries({ data: '', wal: '../wal/' }).flatMap(([name, prefix]) => {
    const directory = volume.entries.get(name)
    return directory instanceof Directory ? below(directory, prefix) : []
  })
  return new Map(files.filter(([name]) => !unusedFiles.test(name)))
}

/** A file's name without its numbers and digests. */
const kindOf = (name: string): string => path.basename(name).replace(/[0-9a-f]{8,}|\d+/g, 'N')

/** Draws the kind of file first, so that single small files are hit as often as the many segments and chunks. */
function drawFile(random: Random, names: readonly string[]): string {
  const kinds = [...new Set(names.map(kindOf))].sort()
  // Segments and ledgers have campaigns of their own.
  const kind = anyOf(random, [...kinds, ...kinds.filter((each) => each.endsWith('.json'))])
  return anyOf(random, names.filter((name) => kindOf(name) === kind).sort())
}

/** Most bits of a file are padding, or turn JSON into a syntax error. The dangerous ones change a value and leave the file valid,
 *  so three flips in four of a JSON file change a digit, and the others hit a byte that is not zero. */
function flipBit(random: Random, bytes: Buffer): { bytes: Buffer; detail: string } {
  const text = bytes.toString('latin1')
  const numbers = text.startsWith('{') ? [...text.matchAll(/"(\w+)": ?["[]?(\d+)/g)] : []
  let offset = integerBetween(
    random,
    0,
    Math.max(
      0,
      bytes.findLastIndex((byte) => byte !== 0),
    ),
  )
  let bit = integerBetween(random, 0, 7)
  if (numbers.length > 0 && integerBetween(random, 0, 3) > 0) {
    // The field first, or those of long lists would take most flips.
    const field = anyOf(random, [...new Set(numbers.map(([, name]) => name))])
    const {
      index: start,
      0: match,
      2: digits = '',
    } = anyOf(
      random,
      numbers.filter(([, name]) => name === field),
    )
    const index = start + match.length - digits.length
    offset = index + integerBetween(random, 0, digits.length - 1)
    bit = integerBetween(random, 0, 2)
  } else {
    while (bytes[offset] === 0 && offset > 0) offset -= 1
  }
  const field = numbers.findLast(({ index }) => index < offset)?.[1]
  bytes[offset]! ^= 1 << bit
  return {
    bytes,
    detail: `, bit ${bit} of byte ${offset}${field === undefined ? '' : `, near ${field}`}`,
  }
}

/** A file of the node itself concerns every partition that it holds. */
const concerns = (name: string, partition: string): boolean =>
  !name.includes('/') || name.startsWith(`${partition}/`) || name.startsWith(`../wal/${partition}-`)

function affectsOnlyCopy({ operator, nodes, node }: FaultContext, name: string): boolean {
  if (nodes.names.length === 1) return true
  const sole = [...operator.live.keys()].filter(
    (partition) => operator.placement(partition).holders.join() === node,
  )
  return sole.some((partition) => concerns(name, partition))
}

/** Changes a file durably, behind the back of its node. */
function put({ machine }: FaultContext, file: string, bytes: Buffer | null): void {
  if (bytes === null) rmSync(file)
  else writeFileSync(file, bytes)
  for (const disk of machine.disks) disk.restore(disk.root)
}
