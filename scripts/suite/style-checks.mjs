// The steps of ESLint and Prettier, which take most of the time of `npm run verify`.

/** ESLint keeps the types of all projects in memory, which is close to Node.js's default limit. */
export const largeHeap = { NODE_OPTIONS: '--max-old-space-size=8192' }

/**
 * ESLint uses one core, so it runs in two parts, beside each other and the other checks.
 * @param {string[] | null} changed the files to check; null for all. The engine's source is always linted whole, because a changed
 *   type can make a line of another file wrong, as when a function begins to return a promise.
 * @returns {import('../steps.mjs').Step[]}
 */
export function styleChecks(changed) {
  const code = changed?.filter((file) => /\.(tsx?|[cm]?js)$/.test(file))
  const outsideSource = code?.filter((file) => !file.startsWith('src/'))
  const engine = outsideSource === undefined ? ['.'] : ['src', ...outsideSource]
  const products = code?.filter((file) => file.startsWith('src/services/')) ?? ['src/services']
  const eslint = ['eslint', '--max-warnings', '0', '--no-warn-ignored']
  // The workspaces' types come from the compiled package.
  const typed = { environment: largeHeap, after: 'compile' }
  return [
    {
      name: 'eslint: the engine',
      command: [...eslint, '--ignore-pattern', 'src/services/'],
      paths: engine,
      ...typed,
    },
    { name: 'eslint: the products', command: eslint, paths: products, ...typed },
    {
      name: 'prettier',
      command: ['prettier', '--check', '--ignore-unknown', '--log-level', 'warn'],
      paths: changed ?? ['.'],
    },
  ]
    .filter(({ paths }) => paths.length > 0)
    .map(({ command, paths, ...step }) => ({ ...step, command: [...command, ...paths] }))
}
