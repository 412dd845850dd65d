/* The SQL editor, the schema browser, plans, the slowest statements and the index advisor. */
/* global field, make, tell, count, ask, queryRows, scriptFailure, rolledBackFrom */
/* exported BUILT_IN_DATABASE */

/**
 * @typedef {{ tag: string, columns: { name: string, type_oid: number }[], rows: (string | null)[][], truncated: boolean }} SqlResult
 * @typedef {{ state?: string, message: string, detail?: string, hint?: string, context?: string, position?: string,
 *   isOutcomeUnknown?: boolean }} SqlError
 * @typedef {{ results: SqlResult[], notices: string[], error?: SqlError }} SqlReply
 * @typedef {{ Plans?: PlanNode[], [property: string]: unknown }} PlanNode
 */

const sqlEditor = /** @type {HTMLTextAreaElement} */ (find('script'));
const sqlDatabase = /** @type {HTMLSelectElement} */ (find('database'));

/** The OIDs of the types that are aligned to the right. */
const NUMBER_TYPES = [20, 21, 23, 700, 701, 1700];

/** It cannot be dropped or renamed. */
const BUILT_IN_DATABASE = 'trandb';

/** Further rows of a result are not requested. */
const ROWS_SHOWN = 1000;

/** The states after which a commit may have happened: a lost connection, an unknown completion, a terminated session, an internal error. */
const UNKNOWN_STATES = /^(08...|40003|57P0[12]|XX...)$/;

/** The tags of statements whose effect ends with their session. */
const SESSION_TAGS = /^(SET|PREPARE|LISTEN|DECLARE CURSOR)$/;

/**
 * The condition on `query` that omits the console's own statements. Its queries name `trandb_console`, and the node wraps those
 * for plans in `BEGIN` and `ROLLBACK`.
 */
const NOT_OF_CONSOLE = "queryid IS NOT NULL AND query !~ 'trandb_console|^EXPLAIN \\((GENERIC_PLAN|ANALYZE), FORMAT JSON|^(BEGIN|ROLLBACK)$'";

/** @type {AbortController | null} */
let runningScript = null;

/**
 * Runs in the editor's database unless the script names one.
 * @param {{ sql: string, explain?: string, database?: string, max_rows?: number, nonce?: number }} script @param {AbortSignal} [signal]
 * @returns {Promise<SqlReply>}
 */
async function sendSql(script, signal) {
  try {
    const reply = await ask('POST', '/sql', { body: { ...script, database: script.database ?? sqlDatabase.value }, signal });
    if (reply.error) reply.error.isOutcomeUnknown = UNKNOWN_STATES.test(reply.error.state);
    return reply;
  } catch (/** @type {any} */ { message, isOutcomeUnknown }) {
    return { results: [], notices: [], error: { message: signal?.aborted ? 'Cancelled' : message, isOutcomeUnknown } };
  }
}

/** @param {SqlError} error */
function errorNotice({ state, message, detail, hint, context }) {
  const lines = [state ? `${state}: ${message}` : message, detail, hint, context];
  return make('p', { className: 'notice', role: 'alert' }, lines.filter(Boolean).join('\n'));
}

/** @param {SqlResult} result */
function resultTable({ columns, rows }) {
  /** @param {number} at */
  const alignment = (at) => ({ className: NUMBER_TYPES.includes(columns[at]?.type_oid) ? 'number' : '' });
  const head = make('tr', {}, ...columns.map(({ name }, at) => make('th', alignment(at), name)));
  const body = rows.map((row) => make('tr', {}, ...row.map((cell, at) => make('td', alignment(at), cell ?? make('i', { className: 'quiet' }, 'NULL')))));
  return make('div', { className: 'scroll', tabIndex: 0 }, make('table', {}, make('thead', {}, head), make('tbody', {}, ...body)));
}

/** @param {SqlResult} result */
function truncation({ truncated, rows }) {
  if (!truncated) return '';
  if (rows.length === ROWS_SHOWN) return `; the first ${count(ROWS_SHOWN)} rows are shown`;
  const shown = rows.length > 1 ? `only the first ${count(rows.length)} rows are` : rows.length ? 'only the first row is' : 'no row is';
  return `; ${shown} shown, because a response is limited to 4 MiB`;
}

/** @param {SqlReply} reply */
function resultTables({ results, error }) {
  const fate = error?.isOutcomeUnknown ? ' (outcome unknown)' : ' (rolled back)';
  const firstUndone = error ? rolledBackFrom(results) : Infinity;
  return results.flatMap((result, at) => [
    ...(result.columns.length || result.rows.length ? [resultTable(result)] : []),
    make('p', { className: 'quiet' }, result.tag + (at >= firstUndone ? fate : '') + truncation(result)),
  ]);
}

/** Selects a database, which need not be listed yet. @param {string} name */
function chooseDatabase(name) {
  if (![...sqlDatabase.options].some(({ value }) => value === name)) sqlDatabase.append(make('option', { value: name }, name));
  sqlDatabase.value = name;
}

/** Appends a statement to the editor and selects it. @param {string} sql */
function propose(sql) {
  const before = sqlEditor.value.trim() ? `${sqlEditor.value.trimEnd().replace(/;$/, '')};\n` : '';
  sqlEditor.value = before + sql;
  sqlEditor.focus();
  sqlEditor.setSelectionRange(before.length, sqlEditor.value.length);
}

/** @param {PlanNode} node @param {string} [database] */
function indexSuggestion(node, database) {
  const sql = node['Suggested Index'];
  return typeof sql === 'string' ? [proposal(sql, `Suggestion: ${sql}`, database)] : [];
}

/** A button that copies a statement to the editor. Another page also names its database. @param {string} sql @param {string} [database] */
function proposal(sql, label = sql, database) {
  const onclick = () => {
    if (database === undefined) return propose(sql);
    chooseDatabase(database);
    window.addEventListener('hashchange', () => propose(sql), { once: true });
    location.hash = '#sql';
  };
  return make('button', { type: 'button', className: 'suggestion', title: 'Copy to the editor', 'data-action': `${database} ${sql}`, onclick }, label);
}

/** @param {PlanNode} node @param {string} [database] @returns {HTMLElement} */
function planTree(node, database) {
  const { Plans: inputs = [], 'Node Type': type, 'Relation Name': relation,
    'Actual Loops': loops, 'Plan Rows': estimate, 'Actual Rows': rows, 'Actual Total Time': time, ...rest } = node;
  const figures = [[rows, rows === 1 ? 'row' : 'rows'], [estimate, 'estimated'], [loops === 1 ? undefined : loops, 'loops'], [time, 'ms']]
    .filter(([value]) => value !== undefined);
  const details = Object.entries(rest).filter(([name]) => !/^(Suggested Index|Hint|Alias|Parent Relationship|Plan Width|Actual Startup Time)$| Cost$/.test(name));
  const operator = make('div', { className: 'operator' },
    make('span', { className: 'quiet' }, figures.map(([value, unit]) => `${Number(value).toLocaleString('en')} ${unit}`).join(' · ')),
    make('b', {}, relation ? `${type} on ${relation}` : `${type}`),
    ...details.map(([name, value]) => make('div', { className: 'quiet' }, `${name}: ${value}`)),
    ...indexSuggestion(node, database));
  return make('li', {}, operator, make('ul', {}, ...inputs.map((input) => planTree(input, database))));
}

/** @param {SqlResult[]} results @returns {PlanNode[]} */
function plansOf(results) {
  return results.filter(({ tag }) => tag === 'EXPLAIN').flatMap(({ rows }) => rows.map(([json]) => JSON.parse(json ?? '')[0].Plan));
}

/** Runs the selection, or else all of the editor's text. @param {'plan' | 'analyze'} [explain] */
async function runEditor(explain) {
  if (runningScript) return;
  const { value, selectionStart, selectionEnd } = sqlEditor;
  const selected = value.slice(selectionStart, selectionEnd);
  const [before, sql] = selected.trim() ? [value.slice(0, selectionStart), selected] : ['', value];
  const began = performance.now();
  runningScript = new AbortController();
  find('sql-cancel').hidden = false;
  tell(find('sql-status'), 'Running');
  find('results').replaceChildren();

  // The nonce keeps the script from running twice if the browser resends the request.
  const nonce = Math.floor(Math.random() * Number.MAX_SAFE_INTEGER);
  const reply = await sendSql(explain ? { sql, explain } : { sql, max_rows: ROWS_SHOWN, nonce }, runningScript.signal);
  const { results, notices } = reply;
  // A statement that is explained never commits.
  const error = explain && reply.error ? { ...reply.error, isOutcomeUnknown: false } : reply.error;
  runningScript = null;
  find('sql-cancel').hidden = true;
  const failure = error?.isOutcomeUnknown ? 'Outcome unknown after ' : 'Failed after ';
  tell(find('sql-status'), `${error ? failure : ''}${count(performance.now() - began)} ms`);
  const last = results.at(-1)?.tag ?? '';
  if (!error && SESSION_TAGS.test(last)) notices.push(`${last} has no effect on later runs: each run has its own session.`);
  find('results').replaceChildren(
    ...(error ? [scriptFailure(before, sql, explain ? [] : results, error)] : []),
    ...notices.map((notice) => make('p', { className: 'notice calm' }, notice)),
    ...(explain ? plansOf(results).map((plan) => make('ul', { className: 'plan' }, planTree(plan))) : resultTables(reply)));
  if (!explain) await showRelations().then(showAdvice);
}

/** Lists the columns and indexes of a relation. @param {HTMLElement} list @param {number} oid */
async function showColumns(list, oid) {
  const { results, error } = await sendSql({ sql: `
    SELECT attname, format_type(atttypid, atttypmod) || CASE WHEN attnotnull THEN ' not null' ELSE '' END
    FROM pg_attribute AS trandb_console WHERE attrelid = ${oid} AND attnum > 0 AND NOT attisdropped ORDER BY attnum;
    SELECT relname, split_part(pg_get_indexdef(indexrelid), ' USING ', 2)
    FROM pg_index AS trandb_console JOIN pg_class ON pg_class.oid = indexrelid WHERE indrelid = ${oid} ORDER BY 1` });
  const items = results.flatMap(({ rows }) => rows).map(([name, type]) => make('li', {}, `${name} `, make('span', { className: 'quiet' }, type ?? '')));
  list.replaceChildren(...(error ? [errorNotice(error)] : items));
}

/** @param {(string | null)[]} row */
function relationEntry([oid, name, kind]) {
  const list = make('ul');
  const showRows = () => {
    propose(`SELECT * FROM ${name} LIMIT 100`);
    runEditor();
  };
  const id = `relation-${oid}`;
  return make('details', { id, open: document.getElementById(id)?.hasAttribute('open'), ontoggle: () => showColumns(list, Number(oid)) },
    make('summary', {}, `${name} `, make('span', { className: 'quiet' }, kind ?? '')),
    list, make('button', { type: 'button', onclick: showRows }, 'Show rows'));
}

/** The chosen database stays chosen even if it was dropped, so that no script runs in another one by accident. */
async function showDatabases() {
  const [rows] = await queryRows('SELECT datname FROM pg_database AS trandb_console WHERE datallowconn ORDER BY 1').catch(() => [null]);
  find('database-name').hidden = rows !== null;
  if (!rows) return;
  const chosen = sqlDatabase.value;
  sqlDatabase.replaceChildren(...rows.map(([name]) => make('option', { value: name }, name ?? '')));
  chooseDatabase(chosen);
}

async function showRelations() {
  await showDatabases();
  const database = sqlDatabase.value;
  const { results: [relations], error } = await sendSql({ max_rows: ROWS_SHOWN, sql: `
    SELECT c.oid AS trandb_console, c.oid::regclass::text,
      CASE relkind WHEN 'v' THEN 'view' WHEN 'm' THEN 'materialized view' WHEN 'p' THEN 'partitioned' END
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'v', 'm', 'p') AND nspname NOT IN ('pg_catalog', 'information_schema') ORDER BY 2` });
  if (database !== sqlDatabase.value) return;
  if (error) {
    find('relations').replaceChildren(errorNotice(error));
    return;
  }
  const remark = relations.truncated ? 'Further tables are not shown.' : relations.rows.length ? '' : 'No tables yet.';
  find('relations').replaceChildren(...relations.rows.map(relationEntry), make('p', { className: 'quiet' }, remark));
}

/** @param {PlanNode} node @returns {HTMLElement[]} */
const allSuggestions = (node) => [...indexSuggestion(node), ...(node.Plans ?? []).flatMap(allSuggestions)];

/** Makes the text from `pg_stat_statements`, in which `?` stands for a constant, valid SQL again. @param {string} text */
function withParameters(text) {
  let number = Math.max(0, ...[...text.matchAll(/\$(\d+)/g)].map(([, digits]) => Number(digits)));
  return text
    .replace(/\b(order|group) by \?/gi, '$1 by 1')
    .replace(/\b(interval|date|timestamp|timestamptz) \?/gi, '?::$1')
    .replace(/\?(?![|&] |\s*[?$])/g, () => `$${++number}`);
}

async function showSlowest() {
  if (!find('slowest').hasAttribute('open')) return;
  const { results: [slowest], error } = await sendSql({ sql: `
    SELECT query AS "Statement", calls AS "Calls", round(mean_exec_time::numeric, 1) AS "Mean ms", round(total_exec_time::numeric) AS "Total ms"
    FROM pg_stat_statements AS trandb_console WHERE ${NOT_OF_CONSOLE} ORDER BY total_exec_time DESC LIMIT 15` });
  const table = error ? errorNotice(error) : resultTable(slowest);
  find('statements').replaceChildren(table);
  // A statement of another database cannot be planned, and gets no suggestion.
  for (const cell of table.querySelectorAll('td:first-child')) {
    const sql = withParameters(cell.textContent ?? '');
    if (/^(select|with|update|delete)\b/i.test(sql)) cell.append(...plansOf((await sendSql({ sql, explain: 'plan' })).results).flatMap(allSuggestions));
  }
}

/** Lists the advisor's recommendations and decisions for the chosen database. */
async function showAdvice() {
  if (!find('advisor').hasAttribute('open')) return;
  const { results: [setting, advice], error } = await sendSql({ sql: `
    SELECT current_setting('trandb.auto_index') AS trandb_console;
    SELECT definition AS "Index", state AS "State", calls AS "Calls", cost_before || ' → ' || cost_after + write_cost AS "Estimated cost",
      coalesce(round(ms_before::numeric, 1) || ' → ' || round(ms_after::numeric, 1), '') AS "Measured ms",
      pg_size_pretty(estimated_bytes) AS "Size", reason, to_json(queries)
    FROM trandb_auto_indexes AS trandb_console ORDER BY decided_at DESC, calls * (cost_before - cost_after) DESC` });
  if (error) {
    find('advice').replaceChildren(errorNotice(error));
    return;
  }

  /** @param {string | null} text */
  const remark = (text) => make('div', { className: 'quiet' }, text ?? '');
  const table = resultTable({ ...advice, columns: advice.columns.slice(0, -2), rows: advice.rows.map((row) => row.slice(0, -2)) });
  table.querySelectorAll('tbody tr').forEach(({ children: [index, state] }, at) => {
    const [reason, queries] = advice.rows[at].slice(-2);
    if (state.textContent === 'recommended') index.replaceChildren(proposal(index.textContent ?? ''));
    index.append(...JSON.parse(queries ?? '[]').map(remark));
    state.append(remark(reason));
  });
  const summary = `trandb.auto_index is ${setting.rows[0][0]}.${advice.rows.length ? '' : ' There are no recommendations.'}`;
  find('advice').replaceChildren(make('p', { className: 'quiet' }, summary), ...(advice.rows.length ? [table] : []));
}

find('sql-run').addEventListener('click', () => runEditor());
find('sql-explain').addEventListener('click', () => runEditor('plan'));
find('sql-analyze').addEventListener('click', () => runEditor('analyze'));
find('sql-cancel').addEventListener('click', () => runningScript?.abort());
find('slowest').addEventListener('toggle', showSlowest);
find('advisor').addEventListener('toggle', showAdvice);
sqlDatabase.addEventListener('change', () => {
  find('relations').replaceChildren();
  showRelations().then(showSlowest).then(showAdvice);
});
find('database-name').addEventListener('change', () => {
  chooseDatabase(field('database-name').value);
  sqlDatabase.dispatchEvent(new Event('change'));
});
sqlEditor.addEventListener('keydown', (event) => {
  if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) runEditor();
});
// The first SQL statement creates the catalog, so none runs before the section is in view.
new IntersectionObserver(([{ isIntersecting }]) => isIntersecting && showRelations()).observe(find('sql'));
