import { loadAddon } from '../../native/addon.js'
import type { FileHost } from './file-host.js'

const memoryBytes = 16 * 1024 * 1024

/** A host for machines that run without a node, and whose files are deleted afterwards. */
export function loneHost(wantedFormat: FileHost['wantedFormat']): FileHost {
  return {
    pages: loadAddon().pages.newHost(memoryBytes),
    closeMs: 0,
    inTurn: (work) => work(),
    marksFiles: () => false,
    wantedFormat,
  }
}
