import test from 'ava'
import { importScript } from '../house/project.js'
import { dashboardText, panels } from './dashboard.js'
import { assertCompiles } from './tool.js'

const plugins = '@grafana/schema/dist/esm/raw/composable'

/** `Json` replaces each enum by its values. The schema leaves a panel's options and queries open, so each type of panel names its own. */
const types = `
import type { Dashboard, DataQuery, Panel, RowPanel } from '@grafana/schema'
import type * as Stat from '${plugins}/stat/panelcfg/x/StatPanelCfg_types.gen'
import type * as TimeSeries from '${plugins}/timeseries/panelcfg/x/TimeSeriesPanelCfg_types.gen'
type Json<T> = T extends string ? \`\${T}\` : T extends object ? { [Key in keyof T]: Json<T[Key]> } : T
type Query = DataQuery & { expr: string; legendFormat: string; instant?: boolean; range?: boolean }
type With<Options, Field> = Omit<Panel<Options, Field>, 'options' | 'targets'> & { id: number; options: Options; targets: Query[] }
type Panels = { row: RowPanel; stat: With<Stat.Options, {}>; timeseries: With<TimeSeries.Options, TimeSeries.FieldConfig> }`

test('the dashboard and each of its panels have the shapes and fields of Grafana', (t) => {
  const program = [
    types,
    `const dashboard: Json<Dashboard> = ${dashboardText}`,
    ...panels.map(
      (panel, at) => `const panel${at}: Json<Panels['${panel.type}']> = ${JSON.stringify(panel)}`,
    ),
  ]

  assertCompiles(t, program.join('\n'))
})

test('the dashboard is the one that `npm run fix` writes', async (t) => {
  const { dashboard } = (await importScript('dashboard.mjs')) as { dashboard: () => string }

  t.true(dashboard() === dashboardText)
})
