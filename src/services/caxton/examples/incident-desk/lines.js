// From a line of a log to who wrote it, and to the pattern that it has in common with others.

const syslog =
  /^(?<time>\w{3} +\d+ [\d:]{8}|\d{4}-\d\d-\d\dT[\d:.]+\S*) (?<host>\S+) (?<program>[^:[\s]+)(?:\[\d+\])?: (?<text>.*)$/s
const plain =
  /^\[?(?<time>\d{4}[-/]\d\d[-/]\d\d[ T][\d:.,]+\S*)\]? +(?:\[?(?<level>[A-Za-z]+)\]?:? +)?(?<text>.*)$/s

export function readLine(line) {
  const found = syslog.exec(line) ?? plain.exec(line)
  if (found !== null) {
    const { time, program = '', level = '', text } = found.groups
    return { time, program, level, text }
  }
  return readJson(line) ?? { time: '', program: '', level: '', text: line }
}

function readJson(line) {
  if (!line.startsWith('{')) return null
  try {
    const entry = JSON.parse(line)
    return {
      time: String(entry.time ?? entry.timestamp ?? entry.ts ?? ''),
      program: String(entry.service ?? entry.logger ?? entry.name ?? entry.SYSLOG_IDENTIFIER ?? ''),
      level: String(entry.level ?? entry.severity ?? ''),
      text: String(entry.msg ?? entry.message ?? entry.MESSAGE ?? line),
    }
  } catch {
    return null
  }
}

const placeholders = [
  [/\b[0-9a-f]{8}-[0-9a-f-]{27}\b/gi, '<id>'],
  [/\b\d{1,3}(\.\d{1,3}){3}(:\d+)?\b/g, '<address>'],
  [/\b(?:[0-9a-f]{1,4}:){3,}[0-9a-f:]*\b/gi, '<address>'],
  [/\b(?=[0-9a-f]*\d)[0-9a-f]{8,}\b/gi, '<hex>'],
  [/\b0x[0-9a-f]+\b/gi, '<hex>'],
  [/\b((?:invalid )?user) (?!request)\S+/g, '$1 <name>'],
  [/\d+/g, '<n>'],
]
const patternCharactersMax = 200

export function patternOf(text) {
  const pattern = placeholders.reduce((rest, [what, name]) => rest.replace(what, name), text)
  return pattern.slice(0, patternCharactersMax)
}

const harmless = /\b(no|0|without) (errors?|failures?)\b|errors?[=:] ?0\b/i
const severities = [
  [
    'critical',
    /\b(panic|oops|segfault|out of memory|oom-kill|corrupt\w*|fatal|emerg\w*|crit\w*|i\/o error|no space left|read-only file system)\b/i,
  ],
  [
    'error',
    /\b(errors?|err|fail\w*|denied|refused|timed? ?out|timeout|unreachable|exception|cannot|could not|unable|not found|expired|aborted|dumped core)\b/i,
  ],
  ['warning', /\b(warn\w*|deprecated|retry\w*|degraded|slow|throttl\w*|skipp\w*|high)\b/i],
]

export function severityOf({ level, text }) {
  if (harmless.test(text)) return 'info'
  const found = severities.find(([, words]) => words.test(level) || words.test(text))
  return found?.[0] ?? 'info'
}
