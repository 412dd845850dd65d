/* The page of the busiest partitions and their hot keys. */
/* global make, count, ask, visible, addPage, dataTable, nodeLabel, queryRows, listDatabases, showFindings, showUnreachable, NUMBER */

/**
 * A key that the user may not read has none of `key`, `key_base64` and `columns`.
 * @typedef {{ keyspace: string, samples: number, key?: string, key_base64?: string, columns?: string[] }} HotKey
 * @typedef {{ id: number, leader: number, requests_per_second: number, samples: number, keys: HotKey[] }} HotPartition
 */

/** A key is reported as hot from this share of its partition's sample, and from this many requests per second. */
const HOT_KEY = { share: 0.25, rate: 5 };

/** Statements read its version, so that key is busy in every cluster that runs SQL. */
const SQL_CATALOG = 'sql-catalog';

/** The rest of a longer key is not shown. */
const KEY_CHARS_SHOWN = 200;

/** The descriptions of SQL keyspaces that have been looked up. @type {Map<string, string>} */
const relationNames = new Map([[SQL_CATALOG, 'the SQL catalog, which statements read']]);

/** The keyspace `sql-TABLE.INDEX` has the OIDs of a table and an index. That of the primary key holds the rows. @param {string[]} keyspaces */
async function nameRelations(keyspaces) {
  const unknown = keyspaces.filter((name) => /^sql-\d+\.\d+$/.test(name) && !relationNames.has(name));
  if (unknown.length === 0) return;

  const oids = unknown.flatMap((name) => name.slice('sql-'.length).split('.'));
  for (const database of (await listDatabases()).names) {
    const [rows] = await queryRows(`
      SELECT oid, oid::regclass::text FROM pg_class AS trandb_console
      WHERE oid IN (${oids.join()}) AND oid NOT IN (SELECT indexrelid FROM pg_index WHERE indisprimary)`, database);
    const names = new Map(rows.map(([oid, name]) => [oid, name]));
    for (const keyspace of unknown) {
      const [table, storage] = keyspace.slice('sql-'.length).split('.');
      const index = storage !== table && names.has(storage) ? `, index ${names.get(storage)}` : '';
      if (names.has(table)) relationNames.set(keyspace, `table ${names.get(table)}${index} of database ${database}`);
    }
  }
  for (const keyspace of unknown) if (!relationNames.has(keyspace)) relationNames.set(keyspace, `keyspace ${keyspace}`);
}

/** @param {HotKey} hot @returns {Cell[]} */
function hotKeyLabel({ keyspace, key, key_base64: base64, columns }) {
  const place = ` in ${relationNames.get(keyspace) ?? `keyspace ${keyspace}`}`;
  if (key === '') return [`scans from the start${place}`];
  const text = columns ? `(${columns.join(', ')})` : key ?? (base64 && `(base64) ${base64}`);
  if (!text) return [make('i', {}, 'a key that you may not read'), place];
  return [make('code', { className: 'key' }, visible(text.length > KEY_CHARS_SHOWN ? `${text.slice(0, KEY_CHARS_SHOWN)}…` : text)), place];
}

/** @param {number} share */
const percent = (share) => `${Math.round(100 * share)} %`;

async function loadHotPartitions() {
  /** @type {{ partitions: HotPartition[], unreachable: Unreachable[] }} */
  const { partitions, unreachable } = await ask('GET', '/admin/hot-partitions');
  // Without SQL, the keyspaces keep their own names.
  await nameRelations(partitions.flatMap(({ keys }) => keys.map(({ keyspace }) => keyspace))).catch(() => {});

  return () => {
    const findings = partitions.flatMap(({ id, requests_per_second: rate, samples, keys }) => keys
      .filter((hot) => hot.keyspace !== SQL_CATALOG && hot.samples >= HOT_KEY.share * samples && rate * hot.samples >= HOT_KEY.rate * samples)
      .map((hot) => ['Hot key: ', ...hotKeyLabel(hot), ` has ${percent(hot.samples / samples)} of the ${count(rate)} requests per second of p${id}.`]));
    const rows = partitions.map(({ id, leader, requests_per_second: rate, samples, keys }) => [
      `p${id}`, nodeLabel(leader), count(rate), count(samples),
      make('div', {}, ...keys.map((hot) => make('div', { className: 'text' }, `${percent(hot.samples / samples)}: `, ...hotKeyLabel(hot)))),
    ]);
    showUnreachable(unreachable);
    showFindings('hot-keys', findings, 'No key dominates a busy partition.');
    const headings = ['Partition', 'Leader', `${NUMBER}Requests/s`, `${NUMBER}Samples`, 'Most frequent keys'];
    find('hot-partitions').replaceChildren(dataTable(headings, rows, 'All partitions are idle.'));
  };
}

addPage('hot', loadHotPartitions, () => 3000);
