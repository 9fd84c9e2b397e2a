/** The two files of `/proc` from which the engine learns its use of descriptors. They exist only on a machine with a limit. */
import fs from 'node:fs'

import { replace } from './replace.js'
import type { World } from './world.js'

type Call = (...given: unknown[]) => unknown

/** Call it after `installFiles`. */
export function installProc(): void {
  simulate('readFileSync', '/proc/self/limits', (world) => {
    const { descriptorsMax } = opened(world).machine
    return `Max open files            ${descriptorsMax}                 ${descriptorsMax}\n`
  })
  simulate('statSync', '/proc/self/fd', ({ current }) => ({ size: current.descriptorCount }))
  simulate('readdirSync', '/proc/self/fd', (world) =>
    Array.from({ length: opened(world).descriptorCount }, (_, at) => String(at)),
  )
}

function simulate(name: string, file: string, call: (world: World) => unknown): void {
  const other = Reflect.get(fs, name) as Call
  replace(fs, name, (world, ...given: unknown[]) =>
    given[0] === file && world.current.machine.descriptorsMax < Infinity
      ? call(world)
      : other(...given),
  )
}

/** Reading such a file takes a descriptor too. */
function opened({ current }: World): World['current'] {
  if (current.canOpenFile) return current
  throw Object.assign(new Error('EMFILE: too many open files'), { code: 'EMFILE' })
}
