/* The page of the cluster's statements, and the indexes that they lack. */
/* global make, count, addPage, chosen, dataTable, duration, queryRows, listDatabases, showFindings, NUMBER */
/* global sendSql, proposal, plansOf, planTree, withParameters, errorNotice, NOT_OF_CONSOLE */

const STATEMENTS_SHOWN = 50;

/** An estimate is marked if it is off by this factor and by this many rows. */
const MISESTIMATE = { factor: 10, rows: 100 };

/** @type {Record<string, string>} */
const STATEMENT_ORDERS = { total: 'total_exec_time', mean: 'mean_exec_time', calls: 'calls', failures: 'failures' };

/** A statement does not record its database, so each is tried until one can plan it. @param {string} text */
async function showStatementPlan(text) {
  const host = find('statement-plan');
  try {
    /** @type {SqlError | undefined} */
    let firstError;
    for (const database of (await listDatabases()).names) {
      const { results, error } = await sendSql({ sql: withParameters(text), explain: 'plan', database });
      firstError ??= error;
      if (error) continue;
      const trees = plansOf(results).map((plan) => make('ul', { className: 'plan' }, planTree(plan, database)));
      host.replaceChildren(make('h3', {}, `Plan in ${database}`), make('code', {}, text), ...trees);
      return;
    }
    host.replaceChildren(errorNotice(firstError ?? { message: 'There is no database to connect to.' }));
  } catch (error) {
    host.replaceChildren(errorNotice(/** @type {Error} */ (error)));
  } finally {
    host.scrollIntoView({ block: 'nearest' });
  }
}

/** @param {(string | null)[]} row @returns {Cell[]} */
function statementRow([query, user, tokens, ...figures]) {
  const text = query ?? '';
  const [calls, failures, total, mean, most, rows] = figures.map(Number);
  const successes = Math.max(1, calls - failures);
  const [actual, estimate] = [rows / successes, Number(figures[6] ?? NaN) / successes];
  const isOff = Math.max(actual, estimate) > MISESTIMATE.factor * Math.min(actual, estimate) && Math.abs(actual - estimate) > MISESTIMATE.rows;
  const explain = make('button', { type: 'button', 'data-action': `plan ${user} ${text}`, onclick: () => showStatementPlan(text) }, 'Plan');
  return [
    make('code', { className: 'text' }, text), user ?? '', count(calls), count(failures),
    ...[total, mean, most].map((ms) => duration(ms / 1000)),
    make(isOff ? 'strong' : 'span', { className: isOff ? 'bad' : '' }, Number.isNaN(estimate) ? '' : count(estimate)), count(actual),
    tokens ?? '',
    /^(select|with|update|delete)\b/i.test(text) ? explain : '',
  ];
}

/** @param {number} gain The ratio of the costs without and with an index. */
const saving = (gain) => (gain >= 2 ? `${count(gain)} times` : `${Math.max(1, Math.round(100 - 100 / gain))} %`);

/** The advisor's recommendations, from the workload of all nodes. @param {string} database @returns {Promise<Cell[][]>} */
async function missingIndexes(database) {
  const [rows] = await queryRows(`
    SELECT definition, calls, cost_before / greatest(cost_after + write_cost, 1), to_json(queries)
    FROM trandb_auto_indexes AS trandb_console WHERE state = 'recommended' ORDER BY calls * (cost_before - cost_after) DESC LIMIT 10`, database);
  return rows.map(([definition, calls, gain, queries]) => [
    `An index is missing in ${database}. It would make ${count(Number(calls))} recent calls about ${saving(Number(gain))} cheaper:`,
    ...JSON.parse(queries ?? '[]').map((/** @type {string} */ query) => make('code', { className: 'text' }, query)),
    proposal(definition ?? '', definition ?? '', database),
  ]);
}

async function loadStatements() {
  const [rows] = await queryRows(`
    SELECT query, pg_get_userbyid(userid), tokens, calls, failures, total_exec_time, mean_exec_time, max_exec_time, rows, estimated_rows
    FROM trandb_cluster_statements AS trandb_console
    WHERE ${NOT_OF_CONSOLE}
    ORDER BY ${STATEMENT_ORDERS[chosen('statement-order')]} DESC LIMIT ${STATEMENTS_SHOWN}`);
  const { names, isComplete } = await listDatabases();
  /** @type {Cell[][]} */
  const findings = isComplete ? [] : [[`Only the first ${names.length} databases are checked for missing indexes.`]];
  for (const database of names) {
    findings.push(...await missingIndexes(database).catch((error) => [[`The indexes of ${database} cannot be checked: ${error.message}`]]));
  }

  return () => {
    const numbers = ['Calls', 'Failures', 'Total', 'Mean', 'Slowest', 'Estimated rows', 'Actual rows'].map((heading) => NUMBER + heading);
    showFindings('missing-indexes', findings, 'The index advisor has no recommendations.');
    find('cluster-statements').replaceChildren(dataTable(['Statement', 'User', ...numbers, 'Tokens', ''], rows.map(statementRow), 'No statements have run yet.'));
  };
}

addPage('statements', loadStatements, () => 30000);
