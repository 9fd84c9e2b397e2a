import { savePeers } from '../config/discovery.js'
import { catalogPrefix } from '../control/backup.js'
import { EmergencySync } from '../control/emergency-orders.js'
import { Healing } from '../control/healing.js'
import { addReports } from '../control/reports.js'
import { applyRestore, saveCatalog } from '../control/restore.js'
import { RollingDriver } from '../control/rolling-driver.js'
import type { Host } from '../host/host.js'
import { addConsolePage } from '../observe/console-page.js'
import type { AppliedEvent } from '../state/events.js'

/** Begins what an open node does for its operators, beside running agents. @returns ends it. */
export function beginDuties(host: Host): () => void {
  const warn = (what: string) => (error: unknown) => {
    const text = `${what}: ${(error as Error).message}`
    host.events.tell('warning', text)
    console.error(text)
  }
  addReports(host)
  addConsolePage(host)
  const retirePeers = (): void => {
    for (const replica of host.machine.retired) host.node.retirePeer(replica)
  }
  let saved = Promise.resolve()
  const rememberPeers = (): void => {
    const peers = [...host.machine.nodes].map(([id, { cluster }]) => [id, cluster] as const)
    if (peers.length === 0) return
    saved = saved
      .then(() => savePeers(host.config.values, Object.fromEntries(peers)))
      .catch(warn('The addresses of the peers were not saved'))
  }
  retirePeers()
  rememberPeers()
  host.listen((events) => {
    if (events.some(changesNodes)) rememberPeers()
    if (events.some(({ kind }) => kind === 'changed' || kind === 'restored')) retirePeers()
    if (events.some(changesCatalog))
      saveCatalog(host).catch(warn('The list of backups was not saved'))
  })
  host.registered.then(() => applyRestore(host)).catch(warn('The backup was not restored'))
  const running = [
    new Healing(host),
    new RollingDriver(host),
    new EmergencySync(host, warn('An emergency order was not saved')),
  ]
  return () => {
    for (const duty of running) duty.close()
  }
}

const changesCatalog = (event: AppliedEvent): boolean =>
  event.kind === 'restored' ||
  (event.kind === 'changed' && event.key?.startsWith(catalogPrefix) === true)

const changesNodes = (event: AppliedEvent): boolean =>
  event.kind === 'restored' ||
  (event.kind === 'changed' && (event.what === 'node' || event.what === 'fence'))
