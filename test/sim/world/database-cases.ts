/** What a run of database storms must reach. A run that misses one of these proves nothing about it. */
export const databaseCases = [
  'transaction',
  'batch',
  'single write',
  'large write',
  'refused small write',
  'mount',
  'mount with a pool',
  'vacuum',
  'remote write lock',
  'dropped layer',
  'abandoned part',
] as const

export type DatabaseCase = (typeof databaseCases)[number]
