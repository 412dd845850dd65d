/* The cluster's status, which is requested once a second while the page is visible. */
/* global make, tell, notify, count, bytes, ask, session */
/* exported look */

/**
 * @typedef {{ reads: number, writes: number }} Traffic
 * @typedef {{ id: number, state: string, http: string, native: string, leads: number }} NodeView
 * @typedef {{ id: number, leader: number | null, replicas: number[], applied: number,
 *   load: Traffic & { keys: number, bytes: number } | null }} PartitionView
 * @typedef {{ ready: boolean, reasons: string[], details: string[],
 *   partitions: { reads_and_writes: number, affected: { id: number, reads: boolean }[] } }} Health
 * @typedef {{ answered_by: number, nodes: NodeView[], partitions: PartitionView[], health: Health }} ClusterView
 */

const LOOK_MS = 1000;
const HISTORY = 120;

const cluster = {
  /** @type {ClusterView | null} */
  view: null,
  /** The partitions' counters in the previous view, and its time. @type {Map<number, PartitionView & { serves: Record<keyof Traffic, boolean> }>} */
  before: new Map(),
  at: 0,
  /** Operations per second, by partition. @type {Map<number, Traffic>} */
  rates: new Map(),
  /** @type {Traffic[]} */
  history: [],
  /** @type {((view: ClusterView) => void)[]} */
  listeners: [],
};

async function look() {
  if (!document.hidden) {
    try {
      // Only `/readyz` has the reason while the node starts.
      /** @type {[ClusterView, Health]} */
      const [view, health] = await Promise.all([ask('GET', '/admin/cluster'), ask('GET', '/readyz')]);
      measure(view);
      cluster.view = view;
      showHealth(health);
      showCluster(view);
      cluster.listeners.forEach((listener) => listener(view));
    } catch (/** @type {any} */ refusal) {
      showLost(refusal);
    }
  }
  setTimeout(look, LOOK_MS);
}

/**
 * Turns counters into rates. The counters include attempts, so a rate needs one leader that has served such requests in both views.
 * @param {ClusterView} view
 */
function measure({ partitions, health }) {
  const now = performance.now();
  const seconds = (now - cluster.at) / 1000;
  const total = { reads: 0, writes: 0 };
  for (const partition of partitions) {
    const { id, load, leader } = partition;
    const affected = health.partitions.affected.find((one) => one.id === id);
    const serves = { reads: affected?.reads ?? true, writes: !affected && health.partitions.reads_and_writes > 0 };
    const before = cluster.before.get(id);
    const rate = { reads: 0, writes: 0 };
    for (const kind of /** @type {const} */ (['reads', 'writes'])) {
      if (!load || !before?.load || before.leader !== leader || !before.serves[kind] || !serves[kind]) continue;
      rate[kind] = Math.max(0, load[kind] - before.load[kind]) / seconds;
      total[kind] += rate[kind];
    }
    cluster.rates.set(id, rate);
    cluster.before.set(id, { ...partition, serves });
  }
  if (cluster.at) cluster.history.push(total);
  cluster.history.splice(0, cluster.history.length - HISTORY);
  cluster.at = now;
}

/** The six colours of nodes repeat. @param {number} node */
const colour = (node) => `var(--node-${(node - 1) % 6})`;

/** @param {number | null} node */
const nodeName = (node) => (node === null ? 'no leader' : `n${node}`);

/** A link to another node's console, which has TLS if this node has. @param {NodeView} node @param {string} label */
const consoleLink = ({ http }, label) => make('a', { href: `${session.identity?.encrypted ? 'https' : 'http'}://${http}/` }, label);

/** @param {Health} health */
function showHealth({ ready, reasons, details }) {
  find('health').className = ready ? 'good' : 'bad';
  tell(find('health'), ready ? 'Ready' : 'Not ready');
  find('lost').className = ready ? 'notice calm' : 'notice';
  notify('lost', [...reasons, ...details].join('; '));
}

/** The figures are removed, and the rest of the last view is dimmed. @param {Refusal} refusal */
function showLost(refusal) {
  find('health').className = 'bad';
  tell(find('health'), refusal.code === 'unreachable' ? 'Unreachable' : 'Unknown');
  find('cluster').classList.add('stale');
  for (const figure of find('figures').querySelectorAll('dd')) tell(figure, '?');

  const others = (cluster.view?.nodes ?? []).filter((node) => node.http && node.id !== cluster.view?.answered_by && node.state === 'up');
  const links = others.flatMap((node) => [' ', consoleLink(node, `n${node.id}`)]);
  const lost = find('lost');
  // A screen reader would repeat an unchanged text.
  const text = `Cannot load the cluster status: ${refusal.message}.${links.length ? ' The console is also available on:' : ''}`;
  if (!lost.hidden && lost.textContent?.startsWith(text)) return;
  lost.replaceChildren(text, ...links);
  lost.className = 'notice';
  lost.hidden = false;
}

/** @param {ClusterView} view */
function showCluster(view) {
  const alive = view.nodes.filter((node) => node.state !== 'removed');
  const up = alive.filter((node) => node.state === 'up').length;
  const bound = view.partitions.some(({ id, load }) => id !== 0 && !load) ? '≥ ' : '';
  /** @param {'keys' | 'bytes'} name */
  const sum = (name) => view.partitions.reduce((total, { load }) => total + (load?.[name] ?? 0), 0);
  const last = cluster.history.at(-1) ?? { reads: 0, writes: 0 };
  find('identity').textContent = `node n${view.answered_by} at ${location.host}`;
  find('cluster').classList.remove('stale');
  const figures = [
    ['Nodes up', `${up} of ${alive.length}`],
    ['Keys', bound + count(sum('keys'))],
    ['Data', bound + bytes(sum('bytes'))],
    ['Reads per second', count(last.reads)],
    ['Writes per second', count(last.writes)],
  ];
  find('figures').replaceChildren(...figures.map(([name, value]) => make('div', {}, make('dt', {}, name), make('dd', {}, value))));
  drawHistory();
  /** @param {NodeView} node */
  const row = (node) => make('tr', { className: node.state },
    make('th', { scope: 'row' }, swatch(node.id), `n${node.id}`, node.id === view.answered_by ? make('span', { className: 'quiet' }, ' this node') : ''),
    make('td', { className: 'state' }, node.state),
    make('td', { className: 'number' }, String(node.leads)),
    make('td', {}, node.http ? consoleLink(node, node.http) : ''),
    make('td', {}, make('code', {}, node.native)));
  // Unchanged rows are kept, and with them the user's selection.
  const shown = JSON.stringify(alive);
  if (find('nodes').dataset.shown !== shown) replaceRows('nodes', alive.map(row));
  find('nodes').dataset.shown = shown;
  showPartitions(view);
}

/** @param {number | null} node */
function swatch(node) {
  const made = make('span', { className: 'swatch' });
  made.style.setProperty('--colour', node === null ? 'transparent' : colour(node));
  return made;
}

/** Keeps the focus on a link. @param {string} table @param {HTMLElement[]} rows */
function replaceRows(table, rows) {
  const body = /** @type {HTMLTableElement} */ (find(table)).tBodies[0];
  const focused = [...body.querySelectorAll('a')].findIndex((link) => link === document.activeElement);
  body.replaceChildren(...rows);
  if (focused >= 0) body.querySelectorAll('a')[focused]?.focus();
}

/** @param {string} text */
const numberCell = (text) => make('td', { className: 'number' }, text);

/** @param {ClusterView} view */
function showPartitions(view) {
  // The system group holds no keys.
  const partitions = view.partitions.filter((partition) => partition.id !== 0);
  /** @param {PartitionView} partition */
  const rate = ({ id }) => cluster.rates.get(id) ?? { reads: 0, writes: 0 };
  /** @param {PartitionView} partition */
  const busyness = (partition) => rate(partition).reads + rate(partition).writes;
  const most = Math.max(1, ...partitions.map(busyness));
  // An unreachable leader counts as none, because its group is about to elect another.
  /** @type {Set<number | null>} */
  const isUp = new Set(view.nodes.filter((node) => node.state === 'up').map((node) => node.id));
  const map = find('map');
  map.className = partitions.length > 64 ? 'many' : '';
  if (map.children.length !== partitions.length) {
    map.replaceChildren(...partitions.map(() => make('li', {}, make('span'), ' ', make('b'))));
  }
  partitions.forEach((partition, at) => {
    const leader = isUp.has(partition.leader) ? partition.leader : null;
    const cell = /** @type {HTMLElement} */ (map.children[at]);
    const [name, , led] = cell.childNodes;
    name.textContent = `p${partition.id}`;
    led.textContent = leader === null ? 'none' : `n${leader}`;
    cell.className = leader === null ? 'headless' : '';
    cell.title = `p${partition.id}: ${leader === null ? 'no leader' : `led by n${leader}`}, ${count(busyness(partition))} operations per second`;
    cell.style.setProperty('--colour', leader === null ? 'var(--bad)' : colour(leader));
    cell.style.setProperty('--load', `${(100 * busyness(partition)) / most}%`);
  });
  if (!find('partitions').closest('details')?.open) return;
  replaceRows('partitions', partitions.map((partition) => {
    const { id, leader, replicas, load } = partition;
    const figures = load ? [count(load.keys), bytes(load.bytes), count(rate(partition).reads), count(rate(partition).writes)] : ['', '', '', ''];
    return make('tr', {},
      make('th', { scope: 'row' }, `p${id}`), make('td', {}, swatch(leader), nodeName(leader)),
      make('td', {}, replicas.map(nodeName).join(' ')), ...figures.map(numberCell));
  }));
}

/**
 * @typedef {{ nodes: { id: number, region: string, zone: string, replicas: number, bytes: number, departure: string | null }[],
 *   moves: { partition: number, from: number[], to: number[] }[],
 *   reshapes: { sources: number[], copied_bytes: number, bytes: number }[] }} Placement
 */

/** These need the roles `operator` and `admin`, so they are requested only while they are shown. */
async function showOperations() {
  if (!find('operations').hasAttribute('open')) return;
  /** @type {string[]} */
  const problems = [];
  /** @param {string} path @param {string} subject @param {string} role @param {object} nothing */
  const load = (path, subject, role, nothing) => ask('GET', path).catch(({ code, message }) => {
    problems.push(code === 'denied' ? `${subject} require the role ${role}.` : `${subject} cannot be shown: ${message}.`);
    return nothing;
  });
  /** @type {[Placement, Job[]]} */
  const [placement, jobs] = await Promise.all(
    [load('/admin/placement', 'Zones and moves', 'operator', { nodes: [], moves: [], reshapes: [] }), load('/admin/jobs', 'Jobs', 'admin', [])]);

  replaceRows('zones', placement.nodes.map((node) => make('tr', {}, make('th', { scope: 'row' }, nodeName(node.id)),
    make('td', {}, node.region), make('td', {}, node.zone), numberCell(count(node.replicas)), numberCell(bytes(node.bytes)),
    make('td', {}, node.departure ?? ''))));
  /** @param {string} prefix @param {number[]} ids */
  const names = (prefix, ids) => ids.map((id) => prefix + id).join(' ') || 'none';
  const work = [
    ...placement.moves.map((move) => ['move', `p${move.partition}`, `from ${names('n', move.from)} to ${names('n', move.to)}`]),
    ...placement.reshapes.map((reshape) => [reshape.sources.length > 1 ? 'merge' : 'split', names('p', reshape.sources),
      `${bytes(reshape.copied_bytes)} of ${bytes(reshape.bytes)} copied`]),
    ...jobs.map((job) => [job.kind, job.target, `${job.state}: ${job.message}`]),
  ];
  replaceRows('work', work.map((cells) => make('tr', {}, ...cells.map((cell) => make('td', {}, cell)))));
  tell(find('operations-refused'), problems.sort().join(' '));
}

cluster.listeners.push(showOperations);

/** Two lines over the last two minutes, to the scale of the highest point. */
function drawHistory() {
  const [width, height] = [HISTORY - 1, 40];
  const most = Math.max(10, ...cluster.history.flatMap(({ reads, writes }) => [reads, writes]));
  /** @param {string} tag @param {Record<string, string>} attributes @param {Element[]} children */
  const svg = (tag, attributes, ...children) => {
    const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
    for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
    element.append(...children);
    return element;
  };
  /** @param {keyof Traffic} kind */
  const line = (kind) => {
    const from = HISTORY - cluster.history.length;
    /** @param {Traffic} rate @param {number} at */
    const point = (rate, at) => `${from + at},${(height - 1 - (rate[kind] / most) * (height - 2)).toFixed(2)}`;
    return svg('polyline', { class: kind, points: cluster.history.map(point).join(' ') });
  };
  const picture = svg('svg', { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: 'none', 'aria-hidden': 'true' }, line('reads'), line('writes'));
  find('peak').textContent = count(most);
  const load = find('load');
  load.querySelector('svg')?.remove();
  load.append(picture);
}

document.addEventListener('visibilitychange', () => {
  // The time in which the page was hidden would count as one point.
  cluster.at = 0;
  cluster.before.clear();
});
