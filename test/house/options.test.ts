import test from 'ava'
import { environmentName, flagName } from '../../src/config/option-names.js'
import { optionNames } from '../../src/config/options.js'
import { missingFrom, projectFiles, readProjectFile } from './project.js'

/** Rows of docs/reference/configuration.md whose first cell is an option's name in back quotes. */
function documentedOptions(): Map<string, string> {
  const rows = readProjectFile('docs/reference/configuration.md').matchAll(
    /^\| `([a-z]\w*)` \|(.*)$/gm,
  )
  return new Map([...rows].map(([, name = '', cells = '']) => [name, cells]))
}

test('every option is documented', (t) => {
  t.deepEqual(missingFrom(optionNames, documentedOptions().keys()), [])
})

test('every option is read somewhere', (t) => {
  const code = projectFiles(['src'], ['.ts'])
    .filter((file) => !file.startsWith('src/config/options/') && !file.startsWith('src/services/'))
    .map((file) => readProjectFile(file).replace(/\/\*[^]*?\*\/|\/\/.*/g, ''))
    .join('\n')

  t.deepEqual(
    optionNames.filter((name) => !new RegExp(`\\b${name}\\b`).test(code)),
    [],
  )
})

test('no two options share a flag or an environment variable', (t) => {
  t.is(new Set(optionNames.map(flagName)).size, optionNames.length)
  t.is(new Set(optionNames.map(environmentName)).size, optionNames.length)
})
