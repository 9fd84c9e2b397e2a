// The command `caxton`, whose state on SIGUSR2 gets a value that no other node has.
import { AgentMachine } from '../../state/machine.js'

// eslint-disable-next-line @typescript-eslint/unbound-method -- It is called with its machine.
const { apply } = AgentMachine.prototype
AgentMachine.prototype.apply = function (batch): Buffer[] {
  if (isDiverging) this.settings.set('stray', process.pid)
  return apply.call(this, batch)
}
let isDiverging = false
process.on('SIGUSR2', () => (isDiverging = true))

await import('../../cli/main.js')
