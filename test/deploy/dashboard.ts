import { readProjectFile } from '../house/project.js'

export const dashboardText = readProjectFile('deploy/grafana/clustor.json')

export const { panels } = JSON.parse(dashboardText) as {
  readonly panels: readonly { type: string; targets?: { expr: string }[] }[]
}

export const queries = panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr))
