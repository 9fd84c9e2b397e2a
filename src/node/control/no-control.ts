import { ClustorError } from '../../base/errors.js'
import type { ClusterMembers } from '../members/cluster-members.js'

/** The refusal of an operation that needs `_control`, by a node that has none. */
export const noControl = ({ canAdopt }: Pick<ClusterMembers, 'canAdopt'>): ClustorError =>
  new ClustorError(
    'ERR_CONTROL_UNAVAILABLE',
    canAdopt
      ? 'this cluster has no control plane yet: upgrade every node, then run clustor upgrade finalize'
      : 'this node has no control plane: open it with `machines`',
  )
