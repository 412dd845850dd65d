//! The tables and statements of random interleavings, as [templates](crate::differential::templates). `{key}` is one of four keys.

pub(super) const KEY_MAX: i64 = 3;

pub(super) const TABLES: [&str; 4] = ["plans", "carts", "lines", "notes"];

pub(super) const CREATE: &str = "
    CREATE TABLE plans (id int PRIMARY KEY, price int);
    CREATE TABLE carts (id int PRIMARY KEY, plan int, n int);
    CREATE TABLE lines (id int PRIMARY KEY, cart int, n int);
    CREATE TABLE notes (cart int REFERENCES carts ON DELETE CASCADE ON UPDATE CASCADE)";

/// Key 0 is free in all tables.
pub(super) const FILL: &str = "
    DELETE FROM plans; DELETE FROM carts; DELETE FROM lines;
    INSERT INTO plans VALUES (1, 10), (2, 20), (3, 30);
    INSERT INTO carts VALUES (1, 1, 1), (2, 1, 2), (3, 2, 3);
    INSERT INTO lines VALUES (1, 1, 1), (2, 1, 2), (3, 2, 3)";

/// The locks that a statement may wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Locks {
    None,
    Advisory,
    /// One row.
    Row,
    /// Several rows, in an order that depends on the plan.
    Rows,
}

/// Every transaction at `READ COMMITTED` has a cursor, which locks nothing unless it is fetched from.
pub(super) const BEGIN: &str = "BEGIN; DECLARE c CURSOR FOR SELECT * FROM carts WHERE n < {3|100} ORDER BY id FOR {UPDATE|SHARE}; SAVEPOINT s";

pub(super) const CURSOR: &[&str] = &["FETCH {1|2} c"];

pub(super) const READS: &[&str] = &[
    "SELECT * FROM {plans|carts|lines}",
    "SELECT * FROM carts LEFT JOIN lines ON cart = carts.id WHERE carts.id = {key}",
];

pub(super) const ADVISORY: &[&str] = &[
    "SELECT pg_advisory_{|xact_}lock{|_shared}({1|1|1, 1})",
    "SELECT pg_advisory_{|xact_}lock{|_shared}({1|1|1, 1})",
    "SELECT pg_advisory_unlock{|_shared}({1|1|1, 1})",
];

pub(super) const TRY_ADVISORY: &[&str] = &["SELECT pg_try_advisory_{|xact_}lock{|_shared}({1|1|1, 1})"];

pub(super) const ROW: &[&str] = &[
    "UPDATE carts SET {n = n + 1|n = n|n = {key}|plan = {key}|plan = {key}} WHERE id = {key} RETURNING *",
    "UPDATE carts SET {n = n + 1|n = n|n = {key}|plan = {key}|plan = {key}} WHERE id = {key} RETURNING *",
    "UPDATE carts SET n = n * 2 WHERE id = {key} AND {n|plan} {<|=|>} {key} RETURNING *",
    "UPDATE carts SET n = (SELECT price FROM plans WHERE id = plan) WHERE id = {key} RETURNING *",
    "UPDATE plans SET price = price + 1 WHERE id = {key}",
    "UPDATE lines SET cart = {key} WHERE id = {key}",
    "DELETE FROM {carts|carts|lines|plans} WHERE id = {key} RETURNING *",
    "DELETE FROM carts WHERE id = {key} AND {|NOT} EXISTS (SELECT FROM lines WHERE cart = carts.id)",
    "INSERT INTO {carts|carts|lines} VALUES ({0|{key}}, {key}, {digit}) {||ON CONFLICT DO NOTHING} RETURNING *",
    "INSERT INTO carts VALUES ({key}, {key}, 1) ON CONFLICT (id) DO UPDATE SET n = carts.n + 1 {|WHERE carts.n < 2} RETURNING *",
    "INSERT INTO notes VALUES ({key})",
    "SELECT * FROM carts WHERE id = {key} {|AND n < 3} FOR {UPDATE|NO KEY UPDATE|SHARE} {||NOWAIT|SKIP LOCKED}",
];

/// None of them can fail, because the order of an error and a wait would depend on the plan. `IN` compares a column that never
/// changes, because PostgreSQL rechecks it against the one row that matched before.
pub(super) const ROWS: &[&str] = &[
    "UPDATE carts SET n = n + 10 WHERE {true|n < {key}|plan = {key}} RETURNING *",
    "UPDATE carts SET n = n + price FROM plans WHERE plans.id = plan RETURNING carts.*",
    "UPDATE carts SET n = carts.n + 100 FROM lines WHERE cart = carts.id AND lines.n >= carts.n RETURNING carts.*",
    "UPDATE carts SET n = n + 100 WHERE id IN (SELECT cart FROM lines WHERE n < 3) RETURNING *",
    "DELETE FROM carts WHERE {n = {key}|plan = {key}|NOT EXISTS (SELECT FROM lines WHERE cart = carts.id)} RETURNING *",
    "DELETE FROM carts USING plans WHERE plans.id = plan AND price = {10|20} RETURNING carts.*",
    "DELETE FROM carts WHERE ctid IN (SELECT ctid FROM carts WHERE n <= {key}) RETURNING *",
    "SELECT * FROM carts WHERE n <= {key} ORDER BY id {|LIMIT 1} FOR {UPDATE|SHARE} {|SKIP LOCKED}",
    "SELECT * FROM carts {|LEFT} JOIN plans ON plans.id = plan FOR UPDATE OF carts",
    "SELECT * FROM carts JOIN plans ON plans.id = plan FOR {UPDATE|SHARE}",
    "MERGE INTO carts USING plans ON plans.id = carts.id WHEN MATCHED AND n > {key} THEN UPDATE SET n = n + price \
     WHEN MATCHED AND n = 1 THEN DELETE",
];
