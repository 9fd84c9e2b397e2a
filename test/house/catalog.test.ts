import test from 'ava'
import { wireCatalog } from '../../src/transport/wire/catalog.js'
import { readProjectFile } from './project.js'

test('docs/catalog describes the wire of the code: `npm run fix` writes it', async (t) => {
  for (const [name, content] of Object.entries(await wireCatalog())) {
    t.deepEqual(JSON.parse(readProjectFile(`docs/catalog/${name}`)), content, name)
  }
})
