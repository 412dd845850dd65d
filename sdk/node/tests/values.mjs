// Run by the conformance suite, with a node's address.

import { deepEqual } from "node:assert/strict";
import { connect } from "trandb";

const db = await connect(process.argv[2], { timeoutMs: 60_000 });
for (const zone of ["Europe/Berlin", "America/New_York"]) {
  process.env.TZ = zone;
  for (const [expression, parameter, expected] of [
    ["7 / $1", 2, 3n],
    ["7 * $1", 1.5, 10.5],
    ["$1", [1, 2.5], [1, 2.5]],
    ["coalesce($1, 5)", undefined, 5n],
    ["$1::int[]", [undefined, null], [null, null]],
    ["$1::time[]", ["10:00"], ["10:00:00"]],
    ["$1::date::text", new Date(2024, 2, 10), "2024-03-10"],
    ["$1::date::text", new Date("2024-03-10"), "2024-03-10"],
    ["date '1880-03-10' = $1", new Date(1880, 2, 10), true],
    ["date '2024-03-10' < $1", new Date(2024, 2, 10, 12), true],
    ["$1 - interval '1 day' < now()", new Date(), true],
  ]) {
    const { rows } = await db.execute(`select ${expression}`, [parameter]);
    deepEqual(rows[0][0], expected, `${expression} with ${parameter} in ${zone}`);
  }
}
db.close();
