import { bench, folders, leaves, publicEntries, rooms } from './scripts/import-table.mjs'

const publicPattern = `^(${publicEntries.map(escapeDots).join('|')})$`

/** @type {import('dependency-cruiser').IConfiguration} */
export default {
  forbidden: [
    {
      name: 'no-cycles',
      severity: 'error',
      comment: 'Two modules that need each other are one module, or lack a third.',
      from: {},
      to: { circular: true, viaOnly: { dependencyTypesNot: ['type-only'] } },
    },
    {
      name: 'no-cycles-of-types',
      severity: 'error',
      comment: 'Not even types need each other.',
      from: { path: '^(src|bench)/' },
      to: { circular: true },
    },
    {
      name: 'no-unresolved',
      severity: 'error',
      comment: 'Every import resolves.',
      from: {},
      to: { couldNotResolve: true },
    },
    {
      name: 'no-development-packages',
      severity: 'error',
      comment:
        'What ships may need only what package.json lists under dependencies; a bucket needs an optional peer.',
      from: { path: '^(src|bench)/', pathNot: '^src/(services|console)/' },
      to: {
        dependencyTypes: ['npm-dev', 'npm-no-pkg', 'npm-unknown'],
        // The SQL benchmark has Drizzle's types, and loads it from the working directory.
        pathNot: '@types/|@aws-sdk/|drizzle-orm/.*[.]d[.]ts$',
      },
    },
    {
      name: 'no-tests-from-source',
      severity: 'error',
      comment: 'Source never imports a test, nor a script.',
      from: { path: '^(src|bench)/' },
      to: { path: '^(test|scripts)/' },
    },
    {
      name: 'public-entries-export-rooms',
      severity: 'error',
      comment: 'Public entries import rooms, never the command, the benchmarks or packages.',
      from: { path: publicPattern },
      to: {
        pathNot: `^src/(${Object.keys(rooms).join('|')})/`,
        path: '^(src/cli|bench|node_modules)/',
      },
    },
    {
      name: 'products-stand-on-the-package',
      severity: 'error',
      comment:
        'A product or example imports the public entries of clustor, as its users do, and its own files.',
      from: { path: '^(src/services|examples)/([^/]+)/' },
      to: { path: '^(src|bench|test|examples)/', pathNot: '^$1/$2/' },
    },
    {
      name: 'bench-is-a-plugin',
      severity: 'error',
      comment: 'Only the executable loads the benchmarks.',
      from: { path: '^src/', pathNot: '^src/cli/main\\.ts$' },
      to: { path: '^bench/' },
    },
    {
      name: 'bench-imports',
      severity: 'error',
      comment: 'See scripts/import-table.mjs.',
      from: { path: '^bench/' },
      to: { path: '^(src|bench)/', pathNot: fullPatterns(bench) },
    },
    ...Object.entries(rooms).flatMap(([name, room]) => rulesOf(name, room)),
    ...Object.entries(folders).flatMap(([parent, table]) => folderRules(parent, table)),
    ...Object.entries(leaves).map(([folder, importer]) => ({
      name: `${folder}-is-a-leaf`,
      severity: 'error',
      comment: 'See scripts/import-table.mjs.',
      from: { path: '^(src|bench)/', pathNot: [`^${folder}/`, `^${escapeDots(importer)}$`] },
      to: { path: `^${folder}/` },
    })),
  ],
  options: {
    doNotFollow: { path: 'node_modules' },
    // The last two install packages of their own, which a fresh clone lacks.
    exclude: '/dist/|^test/libraries/|^examples/accounts/',
    includeOnly: '^(src|examples|bench|test|scripts|node_modules)/|^node:|^[a-z_]+$',
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['import', 'types', 'default'],
      extensions: ['.ts', '.tsx', '.js', '.mjs', '.cjs', '.d.ts'],
    },
  },
}

/** The rules of one room: rooms it may import, rooms of which it may use types, packages, and node: modules when it is pure. */
function rulesOf(name, room) {
  const full = [`^src/${name}/`, ...fullPatterns(room)]
  const typesOnly = roomPatterns(room.importsTypes ?? [])
  const packages = (room.packages ?? []).map(
    (packageName) => `node_modules/(@types/)?${packageName}/`,
  )
  const rule = (suffix, to) => ({
    name: `${name}-${suffix}`,
    severity: 'error',
    comment: 'See scripts/import-table.mjs.',
    from: { path: `^src/${name}/` },
    to,
  })
  return [
    rule('imports', { path: '^(src|bench)/', pathNot: [...full, ...typesOnly] }),
    rule('packages', {
      path: 'node_modules/',
      pathNot: ['node_modules/@types/node/', ...packages],
    }),
    ...(typesOnly.length === 0
      ? []
      : [
          rule('imports-types-only', {
            path: typesOnly,
            pathNot: full,
            dependencyTypesNot: ['type-only'],
          }),
        ]),
    ...(room.pure ? [rule('is-pure', { dependencyTypes: ['core'] })] : []),
  ]
}

/** A folder imports only the sibling folders that its row lists. */
function folderRules(parent, table) {
  const pattern = (folder) => (folder === '.' ? `^${parent}/[^/]+$` : `^${parent}/${folder}/`)
  return Object.entries(table).map(([folder, allowed]) => ({
    name: `${parent}/${folder}-imports`,
    severity: 'error',
    comment: 'See scripts/import-table.mjs.',
    from: { path: pattern(folder) },
    to: { path: `^${parent}/`, pathNot: [folder, ...allowed].map(pattern) },
  }))
}

function fullPatterns({ imports, importsFiles = [] }) {
  return [...roomPatterns(imports), ...importsFiles.map((file) => `^${escapeDots(file)}$`)]
}

function roomPatterns(names) {
  return names.flatMap((name) => {
    if (name === 'public') return [publicPattern]
    return name === 'bench' ? ['^bench/'] : [`^src/${name}/`]
  })
}

function escapeDots(text) {
  return text.replaceAll('.', '\\.')
}
