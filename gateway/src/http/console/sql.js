/* The SQL editor, the schema browser, plans, the slowest statements and the index advisor. */
/// <reference path="base.d.ts" />
/* global make, tell, count, signIn */

/**
 * @typedef {{ tag: string, columns: { name: string, type_oid: number }[], rows: (string | null)[][], truncated: boolean }} SqlResult
 * @typedef {{ state?: string, message: string, detail?: string, hint?: string, context?: string }} SqlError
 * @typedef {{ results: SqlResult[], notices: string[], error?: SqlError }} SqlReply
 * @typedef {{ Plans?: PlanNode[], [property: string]: unknown }} PlanNode
 */

const sqlEditor = /** @type {HTMLTextAreaElement} */ (find('script'));
const sqlDatabase = /** @type {HTMLSelectElement} */ (find('database'));

/** The OIDs of the types that are aligned to the right. */
const NUMBER_TYPES = [20, 21, 23, 700, 701, 1700];

/** @type {AbortController | null} */
let runningScript = null;

/** @param {{ sql: string, explain?: string, database?: string }} script @param {AbortSignal} signal @returns {Promise<SqlReply>} */
async function sendSql(script, signal = AbortSignal.timeout(15000)) {
  /** @param {string} message */
  const failure = (message) => ({ results: [], notices: [], error: { message } });
  try {
    const response = await fetch('/sql', { method: 'POST', body: JSON.stringify({ ...script, database: script.database ?? sqlDatabase.value }), signal });
    if (response.status === 401) return signIn().then(() => sendSql(script, runningScript?.signal));
    const reply = await response.json();
    return reply.results ? reply : failure(reply.detail);
  } catch {
    return failure(`${signal.aborted ? 'Cancelled' : 'The node is not responding'}. Changes may already have been committed.`);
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

/** @param {SqlResult[]} results */
function resultTables(results) {
  return results.flatMap((result) => [
    ...(result.columns.length || result.rows.length ? [resultTable(result)] : []),
    make('p', { className: 'quiet' }, result.truncated ? `${result.tag}; the first ${count(result.rows.length)} rows are shown` : result.tag),
  ]);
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
    sqlDatabase.replaceChildren(make('option', { value: database }, database));
    window.addEventListener('hashchange', () => propose(sql), { once: true });
    location.hash = '#sql';
  };
  return make('button', { type: 'button', className: 'suggestion', title: 'Copy to the editor', onclick }, label);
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
  const sql = sqlEditor.value.slice(sqlEditor.selectionStart, sqlEditor.selectionEnd).trim() || sqlEditor.value;
  const began = performance.now();
  runningScript = new AbortController();
  find('sql-cancel').hidden = false;
  tell(find('sql-status'), 'Running');

  const { results, notices, error } = await sendSql({ sql, explain }, runningScript.signal);
  runningScript = null;
  find('sql-cancel').hidden = true;
  tell(find('sql-status'), `${error ? 'Failed after ' : ''}${count(performance.now() - began)} ms`);
  find('results').replaceChildren(
    ...(error ? [errorNotice(error)] : []),
    ...notices.map((notice) => make('p', { className: 'notice calm' }, notice)),
    ...(explain ? plansOf(results).map((plan) => make('ul', { className: 'plan' }, planTree(plan))) : resultTables(results)));
  if (!explain) await showRelations().then(showAdvice);
}

/** Lists the columns and indexes of a relation. @param {HTMLElement} list @param {number} oid */
async function showColumns(list, oid) {
  const { results, error } = await sendSql({ sql: `
    SELECT attname, format_type(atttypid, atttypmod) || CASE WHEN attnotnull THEN ' not null' ELSE '' END
    FROM pg_attribute WHERE attrelid = ${oid} AND attnum > 0 AND NOT attisdropped ORDER BY attnum;
    SELECT relname, split_part(pg_get_indexdef(indexrelid), ' USING ', 2)
    FROM pg_index JOIN pg_class ON pg_class.oid = indexrelid WHERE indrelid = ${oid} ORDER BY 1` });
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

async function showRelations() {
  const { results: [databases, relations], error } = await sendSql({ sql: `
    SELECT datname FROM pg_database WHERE datallowconn ORDER BY 1;
    SELECT c.oid, c.oid::regclass::text, CASE relkind WHEN 'v' THEN 'view' WHEN 'm' THEN 'materialized view' WHEN 'p' THEN 'partitioned' END
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'v', 'm', 'p') AND nspname NOT IN ('pg_catalog', 'information_schema') ORDER BY 2` });
  if (error) {
    find('relations').replaceChildren(errorNotice(error));
    return;
  }
  const chosen = sqlDatabase.value;
  sqlDatabase.replaceChildren(...databases.rows.map(([name]) => make('option', { value: name, selected: name === chosen }, name ?? '')));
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
    FROM pg_stat_statements WHERE queryid IS NOT NULL AND query !~* '^explain|from (pg_|trandb_auto_indexes)' ORDER BY total_exec_time DESC LIMIT 15` });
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
    SHOW trandb.auto_index;
    SELECT definition AS "Index", state AS "State", calls AS "Calls", cost_before || ' → ' || cost_after + write_cost AS "Estimated cost",
      coalesce(round(ms_before::numeric, 1) || ' → ' || round(ms_after::numeric, 1), '') AS "Measured ms",
      pg_size_pretty(estimated_bytes) AS "Size", reason, to_json(queries)
    FROM trandb_auto_indexes ORDER BY decided_at DESC, calls * (cost_before - cost_after) DESC` });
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
sqlDatabase.addEventListener('change', () => showRelations().then(showSlowest).then(showAdvice));
sqlEditor.addEventListener('keydown', (event) => {
  if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) runEditor();
});
// The first SQL statement creates the catalog, so none runs before the section is in view.
new IntersectionObserver(([{ isIntersecting }]) => isIntersecting && showRelations()).observe(find('sql'));
