import { scriptVersionOf } from '../sandbox/script-format.js'
import { splitAddress } from '../state/address.js'
import type { AgentMachine } from '../state/machine.js'

/** Whether the agent at an address wants a turn cancelled when its caller stops waiting. Format 4 always did that and had no
 *  setting, so an agent that was deployed under it is recognized by the version of its script. */
export function cancelsWithCaller({ residents, codes }: AgentMachine, address: string): boolean {
  const agent = residents.get(splitAddress(address).name)?.agent
  const code = agent && codes.get(agent.code)
  return agent?.cancelWithCaller ?? (code !== undefined && scriptVersionOf(code) === 3)
}
