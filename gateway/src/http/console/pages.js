/* Switches between the pages, refreshes the one that is shown, and has the parts that several pages use. */
/* global field, make, notify, cluster, swatch, sendSql, sqlDatabase, BUILT_IN_DATABASE */
/* exported addPage, refreshPage, chosen, dataTable, duration, nodeLabel, queryRows, showFindings, showUnreachable, listDatabases, NUMBER */

/**
 * A page's `load` fetches its data, and returns the function that shows it. `role` is the built-in role that it requires.
 * @typedef {{ load: () => Promise<() => void>, everyMs: () => number, role?: string }} Page
 * @typedef {{ node: number, error: string }} Unreachable
 * @typedef {Node | string} Cell
 */

/** Marks the heading of a column that is aligned to the right. */
const NUMBER = '#';

/** Pages that look into every database stop at this number. */
const DATABASES_MAX = 20;

/** @type {Map<string, Page>} */
const pages = new Map();
const shownPage = { name: 'overview', turn: 0, timer: 0 };

/** @param {string} name @param {Page['load']} load @param {Page['everyMs']} everyMs @param {string} [role] */
function addPage(name, load, everyMs, role) {
  pages.set(name, { load, everyMs, role });
  const controls = find(`page-${name}`).querySelector('.controls');
  controls?.addEventListener('change', () => refreshPage());
  controls?.addEventListener('submit', (event) => event.preventDefault());
}

/** A periodic refresh waits while the page is hidden, or while the user selects text. */
async function refreshPage(isPeriodic = false) {
  const turn = ++shownPage.turn;
  clearTimeout(shownPage.timer);
  const page = pages.get(shownPage.name);
  if (!page) return;

  if (!isPeriodic || (!document.hidden && !getSelection()?.toString())) {
    const outcome = await page.load().catch((/** @type {Refusal} */ error) => error);
    if (turn !== shownPage.turn) return;
    const main = find(`page-${shownPage.name}`);
    main.classList.toggle('failed', outcome instanceof Error);
    if (outcome instanceof Error) {
      const isDenied = outcome.code === 'denied' && page.role;
      showProblem(`This page cannot be shown: ${isDenied ? `permission denied: it requires the role ${page.role}` : outcome.message}`);
    } else {
      showProblem('');
      keepingPlace(main, outcome);
    }
  }
  shownPage.timer = window.setTimeout(() => refreshPage(true), page.everyMs());
}

/**
 * Restores the scrolling of tables after a redraw, and the focus on the button with the same `data-action`.
 * @param {HTMLElement} main @param {() => void} redraw
 */
function keepingPlace(main, redraw) {
  const action = document.activeElement?.getAttribute('data-action');
  const offsets = [...main.querySelectorAll('.scroll')].map(({ scrollLeft }) => scrollLeft);
  redraw();
  main.querySelectorAll('.scroll').forEach((table, at) => { table.scrollLeft = offsets[at] ?? 0; });
  if (!action || main.contains(document.activeElement)) return;
  [...main.querySelectorAll('button')].find(({ dataset }) => dataset.action === action)?.focus({ preventScroll: true });
}

/** `#/name` is a page. Any other fragment is a section of the overview. */
function followLocation() {
  const name = location.hash.slice(2);
  shownPage.name = location.hash.startsWith('#/') && pages.has(name) ? name : 'overview';
  for (const main of document.querySelectorAll('main')) main.hidden = main.id !== `page-${shownPage.name}`;
  for (const link of find('pages').querySelectorAll('a')) link.ariaCurrent = link.hash === `#/${shownPage.name}` ? 'page' : null;
  document.getElementById(location.hash.slice(1))?.scrollIntoView();
  showProblem('');
  refreshPage();
}

/** @param {string} text */
const showProblem = (text) => notify('problem', text);

/** @param {Unreachable[]} nodes */
function showUnreachable(nodes) {
  showProblem(nodes.map(({ node, error }) => `n${node} is missing from this page: ${error}`).join('\n'));
}

/** Shows the conclusions of a page above its data. @param {string} id @param {Cell[][]} findings @param {string} otherwise */
function showFindings(id, findings, otherwise) {
  const notices = findings.map((parts) => make('p', { className: 'notice' }, ...parts));
  find(id).replaceChildren(...(notices.length ? notices : [make('p', { className: 'notice calm' }, otherwise)]));
}

/** The value of a control. @param {string} id */
const chosen = (id) => field(id).value;

/** @param {string[]} headings @param {Cell[][]} rows @param {string} otherwise Shown if there are no rows. */
function dataTable(headings, rows, otherwise) {
  if (rows.length === 0) return make('p', { className: 'quiet' }, otherwise);
  /** @param {number} at */
  const alignment = (at) => ({ className: headings[at].startsWith(NUMBER) ? 'number' : '' });
  const head = make('tr', {}, ...headings.map((heading, at) => make('th', alignment(at), heading.replace(NUMBER, ''))));
  const body = rows.map((row) => make('tr', {}, ...row.map((cell, at) => make('td', alignment(at), cell))));
  return make('div', { className: 'scroll' }, make('table', {}, make('thead', {}, head), make('tbody', {}, ...body)));
}

/** @param {number} node */
const nodeLabel = (node) => make('span', {}, swatch(node), `n${node}`);

/** @param {number} seconds */
function duration(seconds) {
  /** @type {[number, string][]} */
  const units = [[86400, 'd'], [3600, 'h'], [60, 'min'], [1, 's'], [1e-3, 'ms']];
  const [size, unit] = units.find(([least]) => seconds >= (least > 1 ? 2 * least : least)) ?? [1e-6, 'µs'];
  return seconds > 0 ? `${Number((seconds / size).toPrecision(3))} ${unit}` : '0';
}

/**
 * The rows of each statement. Without a database, it uses the built-in one, or the editor's for a user who may not connect to that.
 * @param {string} sql @param {string} [database]
 */
async function queryRows(sql, database) {
  let { results, error } = await sendSql({ sql, database: database ?? BUILT_IN_DATABASE });
  if (!database && error?.state === '42501' && sqlDatabase.value !== BUILT_IN_DATABASE) ({ results, error } = await sendSql({ sql }));
  if (error) throw new Error(error.message);
  return results.map(({ rows }) => rows);
}

/** The databases that the user may connect to. */
async function listDatabases() {
  const [rows] = await queryRows(`
    SELECT datname FROM pg_database AS trandb_console WHERE datallowconn AND has_database_privilege(datname, 'CONNECT') ORDER BY oid`);
  return { names: rows.slice(0, DATABASES_MAX).map(([name]) => name ?? ''), isComplete: rows.length <= DATABASES_MAX };
}

cluster.listeners.push(({ nodes }) => {
  const members = nodes.filter(({ state }) => state !== 'removed').map(({ id }) => `n${id}`);
  for (const select of /** @type {NodeListOf<HTMLSelectElement>} */ (document.querySelectorAll('select.nodes'))) {
    const [first, ...listed] = select.options;
    if (listed.map(({ value }) => value).join() === members.join()) continue;
    select.replaceChildren(first, ...members.map((name) => make('option', { value: name, selected: name === select.value }, name)));
  }
});

window.addEventListener('hashchange', followLocation);
document.addEventListener('DOMContentLoaded', followLocation);
