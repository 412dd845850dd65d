// What programs for Node.js do with a database: the package `pg`.

const assert = require('node:assert');
const { Client, Pool } = require('pg');

const connectionString = `postgres://ada@${process.argv[2]}/trandb`;

async function main() {
  const client = new Client({ connectionString });
  await client.connect();
  await client.query('CREATE TABLE js (id bigserial PRIMARY KEY, j jsonb, a int[], at timestamptz, n numeric, b bytea)');
  const at = new Date(1700000000000);
  const values = [{ x: [1, 'é'] }, [1, 2, null], at, '12345678901234567890.5', Buffer.from([0, 255])];
  const { rows } = await client.query('INSERT INTO js (j, a, at, n, b) VALUES ($1, $2, $3, $4, $5) RETURNING *', values);
  assert.deepStrictEqual(Object.values(rows[0]), ['1', ...values]);

  for (let run = 0; run < 3; run++) {
    const prepared = { name: 'by-id', text: "SELECT j->'x'->>1 AS e FROM js WHERE id = $1", values: [1] };
    assert.deepStrictEqual((await client.query(prepared)).rows, [{ e: 'é' }]);
  }

  await client.query('BEGIN');
  const refused = await client.query('INSERT INTO js (id) VALUES (1)').catch((error) => error);
  assert.deepStrictEqual([refused.code, refused.constraint, refused.table], ['23505', 'js_pkey', 'js']);
  await client.query('ROLLBACK');

  const both = await client.query('SELECT 1 AS one; SELECT 2 AS two');
  assert.deepStrictEqual(both.map((result) => result.rows), [[{ one: 1 }], [{ two: 2 }]]);
  await client.end();

  const pool = new Pool({ connectionString, max: 4 });
  const inserts = Array.from({ length: 20 }, (_, i) => pool.query('INSERT INTO js (a) VALUES ($1) RETURNING id', [[i]]));
  assert.strictEqual(new Set((await Promise.all(inserts)).map((result) => result.rows[0].id)).size, 20);
  await pool.end();
}

main();
