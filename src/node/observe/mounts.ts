import { readFileSync, realpathSync } from 'node:fs'

import type { Facts } from '../../telemetry/facts.js'

/** With these a sync returns before the device has the data: ext4, btrfs and f2fs, and overlayfs. */
const unsafeOptions = [
  'nobarrier',
  'barrier=0',
  'fsync_mode=nobarrier',
  'volatile',
  'fsync=volatile',
]

/** The mounts below some directories on which a sync promises nothing; none where the system does not tell. */
export function findUnsafeMounts(directories: readonly string[]): Facts['unsafeMounts'] {
  try {
    const table = readFileSync('/proc/self/mounts', 'utf8')
    return unsafeMountsIn(
      table,
      directories.map((directory) => realpathSync(directory)),
    )
  } catch {
    return []
  }
}

/** @param table in the form of fstab(5). The innermost mount above a directory counts, and the last of equals. */
export function unsafeMountsIn(
  table: string,
  directories: readonly string[],
): Facts['unsafeMounts'] {
  const mounts = table
    .trim()
    .split('\n')
    .map((line) => {
      const [, mountPoint = '', , options = ''] = line.split(' ')
      return { mountPoint: mountPoint.replaceAll('\\040', ' '), options: options.split(',') }
    })
    .sort((a, b) => a.mountPoint.length - b.mountPoint.length)
  const used = directories.flatMap(
    (directory) =>
      mounts.findLast(
        ({ mountPoint }) => mountPoint === '/' || `${directory}/`.startsWith(`${mountPoint}/`),
      ) ?? [],
  )
  return [...new Set(used)].flatMap(({ mountPoint, options }) =>
    options
      .filter((option) => unsafeOptions.includes(option))
      .map((option) => ({ mountPoint, option })),
  )
}
