/** Records which of the `databaseCases` a world has reached. No client can see some of them, so it watches the page log. */
import { PageLog } from '../../../src/sqlite/page-log/page-log.js'
import type { DatabaseCase } from './database-cases.js'
import { currentWorld } from './runtime/world.js'
import type { World } from './runtime/world.js'

const reached = new WeakMap<World, Set<DatabaseCase>>()
/** The write of which a replica has received some parts, but not the last one. */
const incompleteIds = new WeakMap<PageLog, number>()

export const casesReachedIn = (world: World): DatabaseCase[] => [...(reached.get(world) ?? [])]

export function noteReached(name: DatabaseCase): void {
  const world = currentWorld()
  if (world) reached.set(world, (reached.get(world) ?? new Set<DatabaseCase>()).add(name))
}

// eslint-disable-next-line @typescript-eslint/unbound-method -- Each is called with its log.
const { adopt, commit, receive } = PageLog.prototype

PageLog.prototype.adopt = function (this: PageLog, ...given) {
  noteReached('remote write lock')
  return adopt.apply(this, given)
}

PageLog.prototype.receive = function (this: PageLog, id, ...rest) {
  if (this.isAhead && !this.isOwn(id)) noteReached('dropped layer')
  if ((incompleteIds.get(this) ?? id) !== id) noteReached('abandoned part')
  incompleteIds.set(this, id)
  receive.call(this, id, ...rest)
}

PageLog.prototype.commit = function (this: PageLog, write, position) {
  if (write.hasPages) incompleteIds.delete(this)
  commit.call(this, write, position)
}
