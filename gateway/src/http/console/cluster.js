/* The cluster: asked for once a second, as long as somebody looks. */

const LOOK_MS = 1000;
const HISTORY = 120;

const cluster = {
  view: null,
  /** Counters of the look before, by partition, and when that was. */
  before: new Map(),
  at: 0,
  /** Operations per second, by partition. */
  rates: new Map(),
  history: [],
  listeners: [],
};

async function look() {
  if (!document.hidden) {
    try {
      const [view, ready] = await Promise.all([ask('GET', '/admin/cluster'), readiness()]);
      measure(view);
      cluster.view = view;
      showHealth(ready);
      showCluster(view);
      cluster.listeners.forEach((listener) => listener(view));
    } catch (refusal) {
      showLost(refusal);
    }
  }
  setTimeout(look, LOOK_MS);
}

/** `/readyz` answers 503 with its reasons, which are wanted here. */
async function readiness() {
  const response = await fetch('/readyz', { cache: 'no-store', signal: AbortSignal.timeout(15000) });
  return response.json();
}

/** Turns counters into rates. A counter that went back belongs to another leader, and says nothing yet. */
function measure(view) {
  const now = performance.now();
  const seconds = (now - cluster.at) / 1000;
  const total = { reads: 0, writes: 0 };
  for (const { id, load, leader } of view.partitions) {
    if (!load) continue;
    const before = cluster.before.get(id);
    const rate = { reads: 0, writes: 0 };
    if (before && before.leader === leader) {
      for (const kind of ['reads', 'writes']) {
        rate[kind] = Math.max(0, load[kind] - before.load[kind]) / seconds;
        total[kind] += rate[kind];
      }
    }
    cluster.rates.set(id, rate);
    cluster.before.set(id, { load, leader });
  }
  if (cluster.at) cluster.history.push(total);
  cluster.history.splice(0, cluster.history.length - HISTORY);
  cluster.at = now;
}

/** The colour of a node: six of them, then again from the first. */
const colour = (node) => `var(--node-${(node - 1) % 6})`;
const nodeName = (node) => (node === null ? 'no leader' : `n${node}`);

function showHealth({ ready, reasons, details }) {
  const health = find('health');
  health.className = ready ? 'good' : 'bad';
  tell(health, ready ? 'Ready' : 'Not ready');
  const words = [...(reasons ?? []), ...(details ?? [])];
  const lost = find('lost');
  lost.hidden = words.length === 0;
  lost.className = ready ? 'notice calm' : 'notice';
  tell(lost, words.join('; '));
}

function showLost(refusal) {
  const health = find('health');
  health.className = 'bad';
  tell(health, 'Unreachable');
  const others = (cluster.view?.nodes ?? []).filter((node) => node.http && node.id !== cluster.view.answered_by && node.state === 'up');
  const links = others.flatMap((node) => [' ', make('a', { href: `http://${node.http}/` }, `n${node.id}`)]);
  const lost = find('lost');
  // Said again only when it changes: it is read out.
  const text = `Cannot load the cluster status: ${refusal.message}.${links.length ? ' The console is also available on:' : ''}`;
  if (!lost.hidden && lost.textContent.startsWith(text)) return;
  lost.replaceChildren(text, ...links);
  lost.className = 'notice';
  lost.hidden = false;
}

function showCluster(view) {
  const alive = view.nodes.filter((node) => node.state !== 'removed');
  const up = alive.filter((node) => node.state === 'up').length;
  const loads = view.partitions.map((partition) => partition.load).filter(Boolean);
  const sum = (name) => loads.reduce((total, load) => total + load[name], 0);
  const last = cluster.history.at(-1) ?? { reads: 0, writes: 0 };
  find('identity').textContent = `node n${view.answered_by} at ${location.host}`;
  const figures = [
    ['Nodes up', `${up} of ${alive.length}`],
    ['Keys', count(sum('keys'))],
    ['Data', bytes(sum('bytes'))],
    ['Reads per second', count(last.reads)],
    ['Writes per second', count(last.writes)],
  ];
  find('figures').replaceChildren(...figures.map(([name, value]) => make('div', {}, make('dt', {}, name), make('dd', {}, value))));
  drawHistory();
  const row = (node) => make('tr', { className: node.state },
    make('th', { scope: 'row' }, swatch(node.id), `n${node.id}`, node.id === view.answered_by ? make('span', { className: 'quiet' }, ' this node') : ''),
    make('td', { className: 'state' }, node.state),
    make('td', { className: 'number' }, String(node.leads)),
    make('td', {}, node.http ? make('a', { href: `http://${node.http}/` }, node.http) : ''),
    make('td', {}, make('code', {}, node.native)));
  // As long as nothing has changed, what somebody is about to copy stays selected.
  const shown = JSON.stringify(alive);
  if (find('nodes').shown !== shown) replaceRows('nodes', alive.map(row));
  find('nodes').shown = shown;
  showPartitions(view);
}

function swatch(node) {
  const made = make('span', { className: 'swatch' });
  made.style.setProperty('--colour', node === null ? 'transparent' : colour(node));
  return made;
}

/** Leaves the focus where it was: the rows are new every second. */
function replaceRows(table, rows) {
  const body = find(table).tBodies[0];
  const focused = [...body.querySelectorAll('a')].indexOf(document.activeElement);
  body.replaceChildren(...rows);
  if (focused >= 0) body.querySelectorAll('a')[focused]?.focus();
}

function showPartitions(view) {
  // The system group holds no keys.
  const partitions = view.partitions.filter((partition) => partition.id !== 0);
  const rate = ({ id }) => cluster.rates.get(id) ?? { reads: 0, writes: 0 };
  const busyness = (partition) => rate(partition).reads + rate(partition).writes;
  const most = Math.max(1, ...partitions.map(busyness));
  // One that cannot be reached is as good as none; its group is about to elect another.
  const isUp = new Set(view.nodes.filter((node) => node.state === 'up').map((node) => node.id));
  const map = find('map');
  map.className = partitions.length > 64 ? 'many' : '';
  if (map.children.length !== partitions.length) {
    map.replaceChildren(...partitions.map(() => make('li', {}, make('span'), ' ', make('b'))));
  }
  partitions.forEach((partition, at) => {
    const leader = isUp.has(partition.leader) ? partition.leader : null;
    const cell = map.children[at];
    const [name, , led] = cell.childNodes;
    name.textContent = `p${partition.id}`;
    led.textContent = leader === null ? 'none' : `n${leader}`;
    cell.className = leader === null ? 'headless' : '';
    cell.title = `p${partition.id}: ${leader === null ? 'no leader' : `led by n${leader}`}, ${count(busyness(partition))} operations per second`;
    cell.style.setProperty('--colour', leader === null ? 'var(--bad)' : colour(leader));
    cell.style.setProperty('--load', `${(100 * busyness(partition)) / most}%`);
  });
  if (!find('partitions').closest('details').open) return;
  replaceRows('partitions', partitions.map((partition) => {
    const { id, leader, replicas, load } = partition;
    const number = (text) => make('td', { className: 'number' }, load ? text : '');
    return make('tr', {},
      make('th', { scope: 'row' }, `p${id}`), make('td', {}, swatch(leader), nodeName(leader)),
      make('td', {}, replicas.map(nodeName).join(' ')),
      number(count(load?.keys)), number(bytes(load?.bytes)), number(count(rate(partition).reads)), number(count(rate(partition).writes)));
  }));
}

/** These need an administrator, so they are requested only while they are shown. */
async function showOperations() {
  if (!find('operations').open) return;
  try {
    const [placement, jobs] = await Promise.all([ask('GET', '/admin/placement'), ask('GET', '/admin/jobs')]);
    const number = (text) => make('td', { className: 'number' }, text);
    replaceRows('zones', placement.nodes.map((node) => make('tr', {}, make('th', { scope: 'row' }, nodeName(node.id)),
      make('td', {}, node.region), make('td', {}, node.zone), number(count(node.replicas)), number(bytes(node.bytes)),
      make('td', {}, node.departure ?? ''))));
    const names = (prefix, ids) => ids.map((id) => prefix + id).join(' ') || 'none';
    const work = [
      ...placement.moves.map((move) => ['move', `p${move.partition}`, `from ${names('n', move.from)} to ${names('n', move.to)}`]),
      ...placement.reshapes.map((reshape) => [reshape.sources.length > 1 ? 'merge' : 'split', names('p', reshape.sources),
        `${bytes(reshape.copied_bytes)} of ${bytes(reshape.bytes)} copied`]),
      ...jobs.map((job) => [job.kind, job.target, `${job.state}: ${job.message}`]),
    ];
    replaceRows('work', work.map((cells) => make('tr', {}, ...cells.map((cell) => make('td', {}, cell)))));
    tell(find('operations-refused'), '');
  } catch (refusal) {
    tell(find('operations-refused'), refusal.message);
  }
}

cluster.listeners.push(showOperations);

/** Two lines over the last two minutes, to the scale of the highest point. */
function drawHistory() {
  const [width, height] = [HISTORY - 1, 40];
  const most = Math.max(10, ...cluster.history.flatMap(({ reads, writes }) => [reads, writes]));
  const svg = (tag, attributes, ...children) => {
    const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
    for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
    element.append(...children);
    return element;
  };
  const line = (kind) => {
    const from = HISTORY - cluster.history.length;
    const point = (look, at) => `${from + at},${(height - 1 - (look[kind] / most) * (height - 2)).toFixed(2)}`;
    return svg('polyline', { class: kind, points: cluster.history.map(point).join(' ') });
  };
  const picture = svg('svg', { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: 'none', 'aria-hidden': 'true' }, line('reads'), line('writes'));
  find('peak').textContent = count(most);
  const load = find('load');
  load.querySelector('svg')?.remove();
  load.append(picture);
}

document.addEventListener('visibilitychange', () => {
  // What went on meanwhile is no rate of a second.
  cluster.at = 0;
  cluster.before.clear();
});
