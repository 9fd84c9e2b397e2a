// The PL/pgSQL functions that show stored events to the rules. A plan is kept while its table grows, hence no scans. A plan for the
// values of one event would evaluate a rule's casts before its condition, and fail for events that are not its own.
import { literal } from './quoting.js'

/** `live` follows the stored events. `backfill` has the tables that are being filled from older ones, until it catches up. */
export type Lane = 'live' | 'backfill'

/** One rule. */
export interface Step {
  readonly rule: string
  /** The tables that take an event together or not at all: those that share a rule, directly or through others. */
  readonly tables: readonly number[]
  /** A cheap test that the rule's condition implies. */
  readonly guard: string
  readonly statements: string
}

/** What is the same for all rules of a database. */
export interface Needs {
  readonly hasSequences: boolean
  readonly hasDeferrable: boolean
}

const lanes = {
  live: { cursor: 'projected', end: 'stored', appliedAt: 'event.position' },
  backfill: {
    cursor: 'backfill_position',
    end: 'projected',
    appliedAt: 'greatest(event.position, backfill_cause)',
  },
} as const

/** Makes `craton.LANE(n)`, which runs the rules for the next n events, tells whether those were the last, and fails if a rule does; and
 *  `craton.LANE_carefully(n, may_stop)`, which needs a subtransaction for each event, and parks the event or stops the tables instead. */
export function projectorSql(lane: Lane, steps: readonly Step[], needs: Needs): string {
  const [load, save] = ['load', 'save'].map((verb) =>
    needs.hasSequences ? `PERFORM craton.${verb}_sequences();` : '',
  )
  // Deferred constraints are checked after each event, or their result would depend on where a batch ends.
  const defer = needs.hasDeferrable ? 'SET CONSTRAINTS ALL DEFERRED;' : ''
  const check = needs.hasDeferrable ? `SET CONSTRAINTS ALL IMMEDIATE; ${defer}` : ''
  const { cursor, end, appliedAt } = lanes[lane]
  const create = (signature: string, perEvent: string): string => {
    const loop = `${load} ${defer}
      FOR event IN SELECT * FROM public.events WHERE position > done AND position <= last ORDER BY position LIMIT wanted LOOP
        setting := set_config('craton.position', event.position::text, true);
        ${perEvent}
        seen := seen + 1;
      END LOOP;
      ${save}`
    const body = `DECLARE
      event public.events; seen int := 0;
      done bigint := (SELECT ${cursor} FROM craton.progress);
      last bigint := (SELECT ${end} FROM craton.progress);
      setting text := set_config('search_path', 'feed, public', true);
      blamed oid[]; blamed_table text; skipped oid[]; stopped oid[] := '{}'; rule text;
    BEGIN
      ${steps.length === 0 ? '' : loop}
      IF seen = wanted THEN done := event.position; ELSE done := last; END IF;
      UPDATE craton.progress SET ${cursor} = done;
      RETURN done = last;
    END`
    return `CREATE OR REPLACE FUNCTION craton.${signature} RETURNS boolean LANGUAGE plpgsql
      SET enable_seqscan = off SET plan_cache_mode = force_generic_plan AS ${literal(body)};`
  }
  const careful = `skipped := stopped; ${save}
    LOOP BEGIN
      blamed := NULL;
      ${steps.map(carefulStep).join('\n')}
      ${check}
      EXIT;
    EXCEPTION WHEN OTHERS OR assert_failure THEN
      GET STACKED DIAGNOSTICS blamed_table = TABLE_NAME;
      IF blamed IS NULL OR SQLSTATE ~ '^(08|40|53|55P03|57|58|XX)' THEN RAISE; END IF;
      ${needs.hasDeferrable ? steps.map(blameByTable).join('\n') : ''}
      IF NOT craton.park(blamed, event.position, (SELECT ${appliedAt} FROM craton.progress), rule, SQLERRM) THEN
        IF NOT may_stop THEN RAISE; END IF;
        INSERT INTO craton.failures SELECT unnest(blamed), event.position, SQLERRM, rule;
        stopped := stopped || blamed;
      END IF;
      skipped := skipped || blamed; ${load}
    END; END LOOP;`
  const fast = steps.map((step) => `IF ${step.guard} THEN ${run(step)} END IF;`).join('\n')
  return `${create(`${lane}(wanted int)`, `${fast} ${check}`)}
    ${create(`${lane}_carefully(wanted int, may_stop boolean)`, careful)}`
}

const run = ({ rule, statements }: Step): string =>
  `setting := set_config('craton.rule', ${literal(rule)}, true); ${statements}`

const tablesOf = ({ tables }: Step): string => `'{${tables.join()}}'::oid[]`

const blame = (step: Step): string => `blamed := ${tablesOf(step)}; rule := ${literal(step.rule)};`

const carefulStep = (step: Step): string =>
  `IF ${step.guard} AND NOT skipped && ${tablesOf(step)} THEN ${blame(step)} ${run(step)} END IF;`

/** A deferred constraint fails after the last rule, which may not be the one that broke it. */
const blameByTable = (step: Step): string =>
  `IF ${step.guard} AND NOT (skipped || blamed) && ${tablesOf(step)}
     AND EXISTS (SELECT FROM pg_class WHERE oid = ANY (${tablesOf(step)}) AND relname = blamed_table)
     AND NOT EXISTS (SELECT FROM pg_class WHERE oid = ANY (blamed) AND relname = blamed_table) THEN ${blame(step)} END IF;`
