import { TypedMachine } from '../../machine/runtime/typed-machine.js'
import type { Replica } from '../../replica/replica.js'

export function typedMachineOf(replica: Replica | undefined): TypedMachine | undefined {
  const machine = replica?.readLocal((each) => each).value
  return machine instanceof TypedMachine ? machine : undefined
}
