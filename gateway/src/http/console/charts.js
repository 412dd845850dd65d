/* The page of charts, and the comparison that finds a slow node. */
/* global make, tell, ask, addPage, chosen, dataTable, nodeLabel, showFindings, showUnreachable, drawPlot, UNITS, NUMBER */

/**
 * @typedef {{ node: number, period_seconds: number, times: number[], series: Record<string, (number | null)[]> }} NodeHistory
 * @typedef {{ nodes: NodeHistory[], unreachable: Unreachable[] }} ClusterHistory
 * @typedef {[series: string, title: string, unit: Unit]} Measure
 */

/** @type {Record<string, Measure[]>} */
const CHARTS = {
  Throughput: [
    ['requests', 'Key-value requests', UNITS.rate],
    ['statements', 'SQL statements', UNITS.rate],
    ['errors', 'Errors', UNITS.rate],
  ],
  Latency: [
    ['request_p99_seconds', 'Key-value requests, p99', UNITS.seconds],
    ['statement_p99_seconds', 'SQL statements, p99', UNITS.seconds],
    ['lock_wait_seconds', 'Time in completed lock waits, per second', UNITS.seconds],
    ['request_p50_seconds', 'Key-value requests, median', UNITS.seconds],
    ['statement_p50_seconds', 'SQL statements, median', UNITS.seconds],
  ],
  'CPU and memory': [
    ['cpu_cores', 'Cores in use', UNITS.number],
    ['scheduling_delay_seconds', 'Scheduling delay', UNITS.seconds],
    ['memory_bytes', 'Resident memory', UNITS.bytes],
  ],
  Disk: [
    ['wal_sync_p99_seconds', 'Log sync, p99', UNITS.seconds],
    ['disk_written_bytes', 'Written', UNITS.byteRate],
    ['disk_reads', 'Blocks read', UNITS.rate],
    ['disk_bytes', 'Used', UNITS.bytes],
    ['disk_available_bytes', 'Available', UNITS.bytes],
  ],
  Network: [
    ['client_received_bytes', 'Received from clients', UNITS.byteRate],
    ['client_sent_bytes', 'Sent to clients', UNITS.byteRate],
    ['connections', 'Client connections', UNITS.number],
    ['peer_received_bytes', 'Received from peers', UNITS.byteRate],
    ['peer_sent_bytes', 'Sent to peers', UNITS.byteRate],
    ['peer_round_trip_seconds', 'Round trip to the nearest peer', UNITS.seconds],
  ],
};

/** @type {Measure[]} */
const COMPARED = [
  ['requests', 'Requests', UNITS.rate],
  ['statements', 'Statements', UNITS.rate],
  ['request_p99_seconds', 'Request p99', UNITS.seconds],
  ['statement_p99_seconds', 'Statement p99', UNITS.seconds],
  ['cpu_cores', 'Cores', UNITS.number],
  ['cpu_limit_cores', 'Limit', UNITS.number],
  ['memory_bytes', 'Memory', UNITS.bytes],
  ['memory_limit_bytes', 'Limit', UNITS.bytes],
  ['scheduling_delay_seconds', 'Scheduling delay', UNITS.seconds],
  ['wal_sync_p99_seconds', 'Log sync p99', UNITS.seconds],
  ['peer_round_trip_seconds', 'Round trip', UNITS.seconds],
];

/**
 * The times that depend only on the node itself. Latency is no such sign, because a node also waits for the leaders of its requests.
 * @type {Record<string, string>}
 */
const SLOW_SIGNS = {
  scheduling_delay_seconds: 'lacks CPU time or is being paused: its scheduling delay is',
  wal_sync_p99_seconds: 'has a slow disk: the p99 of its log syncs is',
  peer_round_trip_seconds: 'has a slow network or is far away: the round trip to its nearest peer is',
};

/** A node is slow if a sign exceeds this time, and this multiple of the other nodes' median. */
const SLOW_SECONDS_MIN = 0.02;
const SLOW_FACTOR = 3;

/** A node is saturated if it uses this part of its cores. */
const SATURATED = 0.9;

/** Unless the charts are zoomed, the comparison covers this many seconds. */
const COMPARED_SECONDS = 60;

/** @type {{ nodes: NodeHistory[], zoom: [number, number] | null }} */
const charts = { nodes: [], zoom: null };

/** NaN without values. @param {NodeHistory} history @param {string} name @param {[number, number]} span */
function meanOf({ times, series }, name, [from, to]) {
  const values = series[name].flatMap((value, at) => (value !== null && times[at] > from && times[at] <= to ? [value] : []));
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

/** Why a node stands out in a series, if it does. @param {NodeHistory} history @param {string} name @param {[number, number]} span @returns {string} */
function slowness(history, name, span) {
  const own = meanOf(history, name, span);
  if (name === 'cpu_cores' && own > SATURATED * meanOf(history, 'cpu_limit_cores', span)) {
    return `n${history.node} is saturated: it uses ${UNITS.number.format(own)} cores, which is all that it has.`;
  }

  // A node that waits for a core also measures its disk and its network as slow.
  if (name !== 'scheduling_delay_seconds' && slowness(history, 'scheduling_delay_seconds', span)) return '';

  const others = charts.nodes.filter((other) => other !== history).map((other) => meanOf(other, name, span));
  const sorted = others.filter(Number.isFinite).sort((left, right) => left - right);
  const typical = sorted[Math.floor(sorted.length / 2)];
  if (!(name in SLOW_SIGNS && own > SLOW_SECONDS_MIN && own > SLOW_FACTOR * typical)) return '';
  return `n${history.node} ${SLOW_SIGNS[name]} ${UNITS.seconds.format(own)}, against ${UNITS.seconds.format(typical)} on the other nodes.`;
}

/** @param {[number, number]} span */
function showComparison(span) {
  /** @type {Cell[][]} */
  const findings = [];
  const rows = charts.nodes.map((history) => [nodeLabel(history.node), ...COMPARED.map(([name, , unit]) => {
    const [mean, reason] = [meanOf(history, name, span), slowness(history, name, span)];
    if (reason) findings.push([reason]);
    return make(reason ? 'strong' : 'span', { className: reason ? 'bad' : '' }, Number.isFinite(mean) ? unit.format(mean) : '');
  })]);
  const latest = charts.nodes[0]?.period_seconds >= 3600 ? 'in the current hour' : 'in the last minute';
  const when = charts.zoom ? 'in the selected time' : latest;
  showFindings('slow-nodes', findings, `No node is saturated or much slower than the others ${when}.`);
  tell(find('compared-title'), `Nodes ${when}`);
  find('compared').replaceChildren(dataTable(['Node', ...COMPARED.map(([, title]) => NUMBER + title)], rows, 'No node has responded.'));
}

/** @param {[number, number] | null} span */
function zoomCharts(span) {
  charts.zoom = span;
  showCharts();
}

function showCharts() {
  const newest = Math.max(0, ...charts.nodes.map(({ times }) => times.at(-1) ?? 0)) || Date.now() / 1000;
  const oldest = Math.min(newest - COMPARED_SECONDS, ...charts.nodes.map(({ times }) => times[0] ?? newest));
  const span = charts.zoom ?? [oldest, newest];
  find('unzoom').hidden = !charts.zoom;
  showComparison(charts.zoom ?? [newest - COMPARED_SECONDS, newest]);

  for (const [name, , unit] of Object.values(CHARTS).flat()) {
    const lines = charts.nodes.map(({ node, times, series }) => ({ label: `n${node}`, colour: node - 1, times, values: series[name] }));
    drawPlot(find(`chart-${name}`), { lines, unit, span, onZoom: zoomCharts });
  }
}

async function loadCharts() {
  /** @type {ClusterHistory} */
  const { nodes, unreachable } = await ask('GET', `/admin/history?since=${chosen('range')}s`);
  return () => {
    charts.nodes = nodes;
    showUnreachable(unreachable);
    showCharts();
  };
}

find('charts').append(...Object.entries(CHARTS).flatMap(([group, measures]) => [
  make('h3', {}, group),
  make('div', { className: 'plots' }, ...measures.map(([name, title]) => make('figure', { id: `chart-${name}` }, make('figcaption', {}, title)))),
]));
find('unzoom').addEventListener('click', () => zoomCharts(null));
find('range').addEventListener('change', () => {
  charts.zoom = null;
});
addPage('charts', loadCharts, () => (Number(chosen('range')) > 3600 ? 60000 : 5000));
