/* The page of jobs, backups and the lag of a standby. */
/* global make, tell, ask, bytes, addPage, dataTable, duration, nodeLabel, showUnreachable, drawPlot, UNITS, NUMBER */

/**
 * @typedef {{ id: number, kind: string, state: string, target: string, message: string, node: number | null, created_ms: number | null,
 *   done_bytes: number, total_bytes: number }} Job
 */

const DAY_SECONDS = 86400;

/** The values of a metric by the label `destination`. @param {string} metrics @param {string} name */
function byDestination(metrics, name) {
  const samples = [...metrics.matchAll(new RegExp(`^${name}\\{destination="(.*)"\\} (\\S+)$`, 'gm'))];
  return new Map(samples.map(([, label, value]) => [label.replace(/\\(["\\])/g, '$1'), Number(value)]));
}

/** @param {string} metrics */
function showBackups(metrics) {
  const pending = byDestination(metrics, 'trandb_backup_never_succeeded');
  const rows = [...byDestination(metrics, 'trandb_backup_age_seconds')].map(([destination, age]) => [
    make('code', { className: 'text' }, destination),
    pending.get(destination) ? make('strong', { className: 'bad' }, `none since it was scheduled ${duration(age)} ago`) : `${duration(age)} ago`,
  ]);
  find('backups').replaceChildren(dataTable(['Destination', 'Newest backup'], rows, 'No backup has been taken or scheduled.'));
}

/** @param {Job[]} jobs @param {NodeHistory[]} nodes */
function showStandby(jobs, nodes) {
  const standby = jobs.find(({ kind, state }) => kind === 'standby' && ['running', 'promoting'].includes(state));
  find('standby-lag').hidden = !standby;
  if (!standby) {
    tell(find('standby'), 'This cluster is not a standby.');
    return;
  }

  // The lag is zero until the initial copy is complete.
  const lag = Math.max(0, ...nodes.map(({ series }) => series.standby_lag_seconds.at(-1) ?? 0));
  tell(find('standby'), `This cluster follows ${standby.target}${lag ? `, and is ${duration(lag)} behind it` : ''}.`);
  const lines = nodes.map(({ node, times, series }) => ({ label: `n${node}`, colour: node - 1, times, values: series.standby_lag_seconds }));
  const newest = Math.max(0, ...nodes.map(({ times }) => times.at(-1) ?? 0));
  drawPlot(find('standby-lag'), { lines, unit: UNITS.seconds, span: [newest - DAY_SECONDS, newest] });
}

/** @param {Job} job @returns {Cell[]} */
function jobRow({ id, kind, state, target, message, node, created_ms: created, done_bytes: done, total_bytes: total }) {
  return [
    String(id), kind, make('code', { className: 'text' }, target), make('span', { className: state === 'failed' ? 'bad' : '' }, state),
    node === null ? '' : nodeLabel(node), created ? new Date(created).toLocaleString('sv') : '',
    done ? bytes(done) + (total > done ? ` of ${bytes(total)}` : '') : '', make('span', { className: 'text' }, message),
  ];
}

async function loadJobs() {
  /** @type {[Job[], string, ClusterHistory]} */
  const [jobs, metrics, { nodes, unreachable }] = await Promise.all(
    [ask('GET', '/admin/jobs'), ask('GET', '/metrics'), ask('GET', '/admin/history?series=standby_lag_seconds')]);
  return () => {
    const headings = ['Job', 'Kind', 'Target', 'State', 'Node', 'Created', `${NUMBER}Progress`, 'Message'];
    find('jobs').replaceChildren(dataTable(headings, jobs.reverse().map(jobRow), 'There are no jobs.'));
    showBackups(metrics);
    showStandby(jobs, nodes);
    showUnreachable(unreachable);
  };
}

addPage('jobs', loadJobs, () => 5000, 'admin');
