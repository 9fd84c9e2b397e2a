import { statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { InvalidArgumentError } from 'commander'
import type { ReportTable } from '../cluster/format.js'
import { escapeHtml } from './escape-html.js'

/** A self-contained page in light and dark colours.
 *  @param body HTML that follows the heading. */
export function formatPage(title: string, body: readonly string[], extraStyle = ''): string {
  return [
    '<!doctype html>',
    '<html lang="en">',
    '<head>',
    '<meta charset="utf-8">',
    '<meta name="viewport" content="width=device-width, initial-scale=1">',
    '<meta name="color-scheme" content="light dark">',
    `<title>${escapeHtml(title)}</title>`,
    `<style>${style}${extraStyle}</style>`,
    '</head>',
    '<body>',
    `<h1>${escapeHtml(title)}</h1>`,
    ...body,
    '</body>',
    '</html>',
    '',
  ].join('\n')
}

/** Reads the flag `--html`. The page is written after the measurement, so its directory is checked first. */
export function readPagePath(text: string): string {
  const path = resolve(text)
  if (isDirectory(dirname(path)) && !isDirectory(path)) return path
  throw new InvalidArgumentError('It must be a file in a directory that exists.')
}

const isDirectory = (path: string): boolean =>
  statSync(path, { throwIfNoEntry: false })?.isDirectory() ?? false

/** A table of a report as HTML. */
export function tableOf({ title, head, rows }: ReportTable): string {
  const numeric = head.map((_, column) => rows.every((row) => /^[\d–]/.test(row[column] ?? '')))
  const cells = (tag: string, row: readonly string[]): string =>
    row
      .map((text, column) => {
        const attribute = numeric[column] === true ? ' class="number"' : ''
        return `<${tag}${attribute}>${escapeHtml(text)}</${tag}>`
      })
      .join('')
  const body = rows.map((row) => `<tr>${cells('td', row)}</tr>`).join('\n')
  return `<div class="table"><table><caption>${escapeHtml(title)}</caption><thead><tr>${cells('th', head)}</tr></thead>
<tbody>${body}</tbody></table></div>`
}

const lightInks = [
  '#1f5fbf',
  '#c2410c',
  '#15803d',
  '#9333ea',
  '#b4860b',
  '#0e7490',
  '#be185d',
  '#57534e',
]
const darkInks = [
  '#7db0ff',
  '#ff9a66',
  '#6ee7a0',
  '#c99bff',
  '#f0cf65',
  '#67d8ee',
  '#ff8ac0',
  '#c4beb8',
]

const inkRules = (inks: readonly string[]): string =>
  inks.map((ink, position) => `--ink-${position}:${ink};`).join('')

const style = `
:root{--page:#fff;--text:#1c1917;--faint:#57534e;--line:#d6d3d1;${inkRules(lightInks)}}
@media (prefers-color-scheme:dark){:root{--page:#161412;--text:#f5f5f4;--faint:#b8b2ac;--line:#44403c;${inkRules(darkInks)}}}
body{background:var(--page);color:var(--text);font:15px/1.5 system-ui,sans-serif;max-width:1180px;margin:2rem auto;padding:0 1rem}
h1{font-size:1.5rem}h2{font-size:1.15rem;margin-top:2rem}p{color:var(--faint);margin:.3rem 0}
.charts{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(100%,480px),1fr));gap:1.5rem}
figure{margin:0}figcaption{font-weight:600}svg{width:100%;height:auto;display:block}
svg text{fill:var(--faint);font:12px system-ui,sans-serif}svg .grid{stroke:var(--line)}
svg .curve{fill:none;stroke-width:2;stroke-linejoin:round}
ul.legend{list-style:none;display:flex;flex-wrap:wrap;gap:.2rem 1rem;margin:.3rem 0 0;padding:0;font-size:13px}
.legend svg{width:28px;height:10px;display:inline-block;margin-right:.35rem;vertical-align:middle}
.table{overflow-x:auto;margin-top:2rem}table{border-collapse:collapse;width:100%;font-size:13px;font-variant-numeric:tabular-nums}
caption{text-align:left;font-weight:600;padding-bottom:.4rem}th,td{text-align:left;padding:.25rem .6rem;border-bottom:1px solid var(--line)}
.number{text-align:right}`
