import type { PlantedBug } from './planted.js'

/** Bugs that the seeds of `--standby` must find. */
export const standbyBugs: readonly PlantedBug[] = [
  {
    name: "a commit does not check the application's fence",
    file: 'database/mount/mounted-database.js',
    text: 'this.#claim?.assertMayCommit(lock.host.machine);',
    replacement: ';',
  },
  {
    name: 'a new application writes while its predecessor may still read',
    file: 'node/standby/standby.js',
    text: 'delayMs: expected?.staleMs ?? 0',
    replacement: 'delayMs: 0',
  },
]
