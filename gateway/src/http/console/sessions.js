/* The page of the cluster's SQL sessions, and of who blocks whom. */
/* global make, tell, addPage, refreshPage, dataTable, duration, nodeLabel, queryRows, showFindings, NUMBER */

/**
 * `seconds` is the time in its state, and `transactionSeconds` the age of its transaction.
 * @typedef {{ pid: number, user: string, database: string, application: string, client: string, state: string, wait: string,
 *   seconds: number, transactionSeconds: number, query: string }} SqlSession
 */

const SESSIONS_SHOWN = 500;

/** Finding a session's blockers asks all nodes, so it is done only for the statements that have run longest. */
const WAITERS_MAX = 50;

/** A process ID has its node's number above these bits. */
const PID_COUNTER_BITS = 20;

/** @param {(string | null)[]} row @returns {SqlSession} */
function sessionOf(row) {
  const [pid, user, database, application, client, state, wait, seconds, transactionSeconds, query] = row.map((cell) => cell ?? '');
  return { pid: Number(pid), user, database, application, client, state, wait, query,
    seconds: parseFloat(seconds), transactionSeconds: parseFloat(transactionSeconds) };
}

/** The sessions that wait for one, directly or not. @param {number} pid @param {Map<number, number[]>} blockers */
function waitersOf(pid, blockers) {
  const found = new Set([pid]);
  for (const holder of found) {
    for (const [waiter, holders] of blockers) if (holders.includes(holder)) found.add(waiter);
  }
  found.delete(pid);
  return [...found];
}

/** @param {'cancel' | 'terminate'} verb @param {number} pid @param {string} place */
function signalButton(verb, pid, place) {
  const signal = async () => {
    if (verb === 'terminate' && !confirm(`Terminate session ${pid}? Its transaction is rolled back.`)) return;
    try {
      const [[[wasFound]]] = await queryRows(`SELECT pg_${verb}_backend(${pid}) AS trandb_console`);
      tell(find('signalled'), wasFound === 't' ? `Session ${pid} was signalled.` : `Session ${pid} has already ended.`);
    } catch (error) {
      tell(find('signalled'), /** @type {Error} */ (error).message);
    }
    refreshPage();
  };
  return make('button', { type: 'button', className: verb, 'data-action': `${place} ${verb} ${pid}`, onclick: signal }, verb === 'cancel' ? 'Cancel' : 'Terminate');
}

/** @param {number} pid @param {SqlSession | undefined} session @param {number[]} waiters @returns {Cell[]} */
function holderFinding(pid, session, waiters) {
  const who = [session?.user, session?.application, session?.client].filter(Boolean).join(', ');
  const blocks = `Session ${pid}${who ? ` (${who})` : ''} blocks ${waiters.length} ${waiters.length === 1 ? 'session' : 'sessions'}.`;
  const state = session?.state ? ` It has been ${session.state} for ${duration(session.seconds)}. Its latest statement:` : '';
  return [blocks + state, make('code', { className: 'text' }, session?.query ?? ''), signalButton('terminate', pid, 'finding')];
}

/** @param {SqlSession} session @param {number[]} holders @returns {Cell[]} */
function sessionRow({ pid, user, database, application, client, state, wait, seconds, transactionSeconds, query }, holders) {
  /** @param {number} time */
  const age = (time) => (Number.isNaN(time) ? '' : duration(time));
  /** @param {string} main @param {string} detail */
  const twoLines = (main, detail) => make('div', {}, main, make('div', { className: 'quiet text' }, detail));
  return [
    String(pid), nodeLabel(pid >> PID_COUNTER_BITS), twoLines(user, database), twoLines(client, application),
    twoLines(state, wait && `waits for a lock: ${wait}`), make('strong', { className: 'bad text' }, holders.join(' ')),
    age(seconds), age(transactionSeconds), make('code', { className: 'text' }, query),
    signalButton(state === 'active' ? 'cancel' : 'terminate', pid, 'row'),
  ];
}

async function loadSessions() {
  const [listed, waiting] = await queryRows(`
    SELECT pid, usename, datname, application_name, host(client_addr), state, CASE wait_event_type WHEN 'Lock' THEN wait_event END,
      extract(epoch FROM clock_timestamp() - CASE state WHEN 'active' THEN query_start ELSE state_change END),
      extract(epoch FROM clock_timestamp() - xact_start), query
    FROM pg_stat_activity AS trandb_console WHERE pid <> pg_backend_pid()
    ORDER BY state = 'idle', xact_start, pid LIMIT ${SESSIONS_SHOWN + 1};
    SELECT pid, to_json(pg_blocking_pids(pid)) FROM (
      SELECT pid FROM pg_stat_activity
      WHERE pid <> pg_backend_pid() AND (wait_event_type = 'Lock' OR state = 'active' AND query_start < now() - interval '1 second')
      ORDER BY wait_event_type IS DISTINCT FROM 'Lock', query_start LIMIT ${WAITERS_MAX}) AS trandb_console`);
  const sessions = listed.slice(0, SESSIONS_SHOWN).map(sessionOf);
  /** @type {Map<number, number[]>} */
  const blockers = new Map(waiting.map(([pid, holders]) => [Number(pid), JSON.parse(holders ?? '[]')]));

  return () => {
    // A holder that waits itself is not the cause.
    const causes = [...new Set([...blockers.values()].flat())].filter((pid) => !blockers.get(pid)?.length);
    const findings = causes.map((pid) => holderFinding(pid, sessions.find((session) => session.pid === pid), waitersOf(pid, blockers)));
    const isWaiting = sessions.some(({ wait }) => wait);
    showFindings('lock-holders', findings, isWaiting ? 'Sessions wait for locks, but no holder was found.' : 'No session that you may inspect waits for a lock.');

    const headings = ['Session', 'Node', 'User', 'Client', 'State', 'Blocked by', `${NUMBER}For`, `${NUMBER}Transaction`, 'Statement', ''];
    const rows = sessions.map((session) => sessionRow(session, blockers.get(session.pid) ?? []));
    const remark = listed.length > SESSIONS_SHOWN ? `The first ${SESSIONS_SHOWN} sessions are shown.` : '';
    find('sessions').replaceChildren(dataTable(headings, rows, 'There are no other sessions.'), make('p', { className: 'quiet' }, remark));
  };
}

addPage('sessions', loadSessions, () => 3000);
