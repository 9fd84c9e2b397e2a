/** ESLint has the same limit for TypeScript and JavaScript. */
import test from 'ava'
import { projectFiles, readProjectFile } from './project.js'

const functionLinesMax = 70

interface SizedFunction {
  readonly place: string
  readonly lines: number
}

/** Functions at namespace level: clang-format puts their closing brace, and only theirs, alone in the first column. */
function functionsOfCpp(file: string): SizedFunction[] {
  const lines = readProjectFile(file).split('\n')
  const found: SizedFunction[] = []
  let start = 0
  lines.forEach((line, position) => {
    if (
      /^[A-Za-z_].*[^;]$/.test(line) &&
      !/^(namespace|class|struct|enum|public|private)/.test(line)
    ) {
      start = position
    }
    if (line === '}') found.push({ place: `${file}:${start + 1}`, lines: position - start + 1 })
  })
  return found
}

test('no C++ function is longer than 70 lines', (t) => {
  const functions = projectFiles(['native'], ['.cc', '.h']).flatMap(functionsOfCpp)

  t.deepEqual(
    functions.filter(({ lines }) => lines > functionLinesMax),
    [],
  )
})
