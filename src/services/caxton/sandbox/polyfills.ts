import { fileURLToPath } from 'node:url'

/** The files of `web/`, each with the globals that it provides. A file imports the others that it needs. */
const globalsByFile: Readonly<Record<string, string>> = {
  scope: 'self performance queueMicrotask',
  text: 'TextEncoder TextDecoder',
  url: 'URL URLSearchParams',
  base64: 'atob btoa',
  clone: 'structuredClone',
  events: 'Event EventTarget CustomEvent DOMException',
  timers: 'setTimeout setInterval clearTimeout clearInterval',
  abort: 'AbortController AbortSignal',
  streams:
    'ReadableStream WritableStream TransformStream TextEncoderStream TextDecoderStream ' +
    'CountQueuingStrategy ByteLengthQueuingStrategy',
  crypto: 'crypto',
  intl: 'Intl',
  dates: 'Date',
  blob: 'Blob File',
  'form-data': 'FormData',
  fetch: 'fetch Headers Request Response',
}
const localeMethods = /\b(toLocale\w*(String|Case)|localeCompare)\b/
/** A script that only reads the clock needs no corrected dates. */
const clockReading = /\bDate\.now\(\)|\bnew Date\(\)/g
const dateSetters = /\bset(FullYear|Year|Month|Date|Hours|Minutes|Seconds|Milliseconds)\b/
const globalObject = /(?<![\w$.])(globalThis|self)\b/

const built = new Map<string, Promise<string>>()

/** A script that installs the web APIs which a bundle names; empty if it names none. */
export function polyfillsFor(source: string): Promise<string> {
  const files = filesFor(source)
  if (files.length === 0) return Promise.resolve('')
  const entry = files.map((file) => `import './${file}.js'`).join('\n')
  const script = built.get(entry) ?? build(entry)
  built.set(entry, script)
  script.catch(() => built.delete(entry))
  return script
}

/** A name in a string or a comment counts too: a polyfill too many costs only memory. `x.fetch` counts if `x` may be the global
 *  object. */
function filesFor(source: string): string[] {
  const before = globalObject.test(source) ? '(?<![\\w$])' : '(?<![\\w$]|[^.]\\.)'
  const code = source.replace(clockReading, '')
  return Object.entries(globalsByFile)
    .filter(
      ([file, names]) =>
        new RegExp(`${before}(${names.replaceAll(' ', '|')})(?![\\w$])`).test(code) ||
        (file === 'intl' && localeMethods.test(code)) ||
        (file === 'dates' && dateSetters.test(code)),
    )
    .map(([file]) => file)
}

async function build(contents: string): Promise<string> {
  const esbuild = await import('esbuild')
  const { outputFiles } = await esbuild.build({
    stdin: { contents, resolveDir: fileURLToPath(new URL('web', import.meta.url)) },
    bundle: true,
    write: false,
    minify: true,
    keepNames: true,
    format: 'iife',
    target: 'es2023',
    // The browser variants of polyfills use the browser's own implementation.
    platform: 'neutral',
    mainFields: ['module', 'main'],
    logLevel: 'silent',
  })
  return outputFiles[0]?.text ?? ''
}
