/* The page of the nodes' recent log records. */
/* global make, ask, addPage, chosen, dataTable, nodeLabel, showUnreachable */

/** @typedef {{ node: number, time_us: number, level: string, target: string, message: string }} LogRecord */

const LOG_RECORDS_SHOWN = 500;

/** @param {LogRecord} record @returns {Cell[]} */
function logRow({ node, time_us: micros, level, target, message }) {
  const time = new Date(micros / 1000);
  return [
    `${time.toLocaleString('sv')}.${String(time.getMilliseconds()).padStart(3, '0')}`, nodeLabel(node),
    make('span', { className: level === 'info' ? '' : 'bad' }, level),
    make('div', {}, make('code', { className: 'text' }, message), make('small', { className: 'quiet' }, target)),
  ];
}

async function loadLogs() {
  const filters = ['level', 'since', 'node', 'contains'].map((name) => [name, chosen(`log-${name}`)]).filter(([, value]) => value);
  /** @type {{ records: LogRecord[], truncated: boolean, unreachable: Unreachable[] }} */
  const { records, truncated, unreachable } = await ask('GET', `/admin/logs?limit=${LOG_RECORDS_SHOWN}&${new URLSearchParams(filters)}`);
  return () => {
    showUnreachable(unreachable);
    find('logs').replaceChildren(
      dataTable(['Time', 'Node', 'Level', 'Message'], records.reverse().map(logRow), 'No record matches.'),
      make('p', { className: 'quiet' }, truncated ? 'Older records are not shown.' : ''));
  };
}

addPage('logs', loadLogs, () => 5000, 'operator');
