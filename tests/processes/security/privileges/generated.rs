//! Random `GRANT` and `REVOKE` statements on TranDB and PostgreSQL. After each, both must allow and refuse the same statements.
//!
//! `GRANTS_SEED` and `GRANTS_COUNT` choose another or a longer run.

use super::{ask, run, sign_in, superuser};
use crate::differential::reference::Postgres;
use crate::harness::Cluster;
use postgres::Client;

const USERS: [&str; 2] = ["bob", "eve"];

/// Statements that each user tries after each change.
const PROBES_PER_STEP: usize = 6;

const SCHEMA: &str = "CREATE SCHEMA shop; CREATE SEQUENCE s; CREATE SEQUENCE shop.s;
    CREATE TABLE parent (id int PRIMARY KEY, n int); INSERT INTO parent VALUES (1, 1), (2, 2);
    CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES parent ON DELETE CASCADE); INSERT INTO child VALUES (1, 1);
    CREATE TABLE shop.t (id int GENERATED ALWAYS AS IDENTITY, n bigint DEFAULT nextval('s')); INSERT INTO shop.t (n) VALUES (1);
    CREATE VIEW v AS SELECT id FROM parent; CREATE VIEW shop.v AS SELECT id FROM v; CREATE VIEW drawn AS SELECT nextval('shop.s');
    CREATE MATERIALIZED VIEW m AS SELECT id FROM parent; ANALYZE parent;
    CREATE ROLE sales; CREATE USER bob PASSWORD 'example'; CREATE USER eve PASSWORD 'example'; GRANT USAGE ON SCHEMA shop TO PUBLIC";

const OBJECTS: &[&str] = &[
    "parent",
    "parent",
    "TABLE child",
    "parent, child",
    "shop.t",
    "v",
    "shop.v, m, drawn",
    "s",
    "SEQUENCE s",
    "SEQUENCE shop.s, shop.t_id_seq",
    "SEQUENCE parent",
    "ALL TABLES IN SCHEMA public",
    "ALL TABLES IN SCHEMA shop",
    "ALL SEQUENCES IN SCHEMA public",
    "ALL SEQUENCES IN SCHEMA shop, public",
];

const PRIVILEGES: &[&str] = &[
    "ALL",
    "ALL PRIVILEGES",
    "SELECT",
    "SELECT",
    "INSERT",
    "UPDATE",
    "DELETE",
    "TRUNCATE",
    "USAGE",
    "USAGE, SELECT",
    "INSERT, UPDATE",
    "DELETE, REFERENCES, TRIGGER",
];

/// Privileges with their objects, where not every combination is valid.
const OTHERS: &[&str] = &[
    "SELECT (id) ON parent, child, v",
    "SELECT (n), UPDATE (n) ON parent",
    "INSERT (n) ON shop.t",
    "ALL (id) ON parent",
    "CREATE ON SCHEMA shop",
    "USAGE ON SCHEMA shop",
    "USAGE ON SCHEMA shop",
    "REFERENCES (id) ON parent",
];

const GRANTEES: &[&str] = &["bob", "eve", "bob, eve", "sales", "PUBLIC"];

/// Each runs in a transaction that is rolled back, and returns the same rows on both servers.
const PROBES: &[&str] = &[
    "SELECT count(*) FROM parent",
    "SELECT * FROM child",
    "SELECT 1 FROM parent WHERE false",
    "SELECT count(*) FROM child WHERE parent IN (SELECT id FROM parent)",
    "WITH parent AS (SELECT 7 AS id) SELECT id FROM parent",
    "SELECT count(*) FROM v",
    "SELECT count(*) FROM shop.v",
    "SELECT count(*) FROM v, parent",
    "SELECT count(*) FROM m",
    "SELECT nextval > 0 FROM drawn",
    "SELECT id FROM parent WHERE id = 1 FOR UPDATE",
    "SELECT id FROM parent WHERE id = 1 FOR KEY SHARE",
    "SELECT c.id FROM parent p JOIN child c ON c.parent = p.id FOR SHARE OF c",
    "DECLARE c CURSOR FOR SELECT * FROM parent",
    "LOCK TABLE parent IN ACCESS SHARE MODE",
    "INSERT INTO parent VALUES (3, 3)",
    "INSERT INTO parent VALUES (3, 3) RETURNING id",
    "INSERT INTO parent VALUES (3, 3) RETURNING 1",
    "INSERT INTO parent VALUES (1, 3) ON CONFLICT DO NOTHING",
    "INSERT INTO parent VALUES (1, 3) ON CONFLICT (id) DO NOTHING",
    "INSERT INTO parent VALUES (1, 3) ON CONFLICT (id) DO UPDATE SET n = 0",
    "INSERT INTO child VALUES (2, 2)",
    "INSERT INTO child SELECT id + 5, id FROM parent",
    "INSERT INTO shop.t (n) VALUES (1)",
    "INSERT INTO shop.t DEFAULT VALUES",
    "UPDATE parent SET n = 0",
    "UPDATE parent SET n = n + 1",
    "UPDATE parent SET n = 0 WHERE id = 1",
    "UPDATE parent SET n = (SELECT parent.id)",
    "UPDATE parent SET n = c.id FROM child c",
    "UPDATE child SET parent = 2",
    "DELETE FROM parent",
    "DELETE FROM parent WHERE EXISTS (SELECT 1 WHERE parent.id = 1)",
    "DELETE FROM child RETURNING *",
    "WITH gone AS (DELETE FROM child RETURNING 1) SELECT count(*) FROM gone",
    "MERGE INTO parent USING (SELECT 1 AS k) x ON id = k WHEN MATCHED THEN DELETE",
    "MERGE INTO parent USING (SELECT 3 AS k) x ON false WHEN NOT MATCHED THEN INSERT VALUES (k, k)",
    "UPDATE v SET id = 5 WHERE id = 2",
    "SELECT parent FROM parent WHERE id = 1",
    "LOCK TABLE v IN SHARE MODE",
    "CREATE TABLE shop.own (id int)",
    // PostgreSQL needs `USAGE` for the foreign key, because it looks the new table up by name.
    "SELECT FROM to_regclass('shop.own'); CREATE TABLE shop.own (id int REFERENCES parent)",
    "SET LOCAL ROLE sales; SELECT count(n) FROM parent",
    "TRUNCATE child",
    "TRUNCATE parent CASCADE",
    "SELECT nextval('s') > 0",
    "SELECT nextval('shop.t_id_seq') > 0",
    "SELECT nextval('s') = currval('s')",
    "SELECT setval('shop.s', 5)",
    "SELECT 'shop.t'::regclass, to_regtype('shop.t')",
    "SELECT to_regclass('shop.none')",
    "SELECT has_table_privilege('shop.t', 'SELECT')",
    "SELECT last_value > 0 FROM s",
    "SELECT count(*) FROM pg_stats WHERE tablename = 'parent'",
    "SELECT has_table_privilege('parent', 'UPDATE'), has_table_privilege('eve', 'v', 'SELECT, DELETE')",
    "SELECT has_sequence_privilege('s', 'USAGE'), pg_has_role('sales', 'MEMBER')",
];

/// Every granted privilege, in an order that does not depend on history.
const ACLS: &str = "SELECT relname || ' ' || item::text FROM (SELECT relname, unnest(relacl) AS item FROM pg_class
    WHERE relname IN ('parent', 'child', 't', 'v', 'm', 'drawn', 's', 't_id_seq')) acl WHERE item::text NOT LIKE 'ada=%' ORDER BY 1";

/// A linear congruential generator: the same statements for a seed on every platform.
struct Dice(u64);

impl Dice {
    fn pick<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        choices[(self.0 >> 33) as usize % choices.len()]
    }

    fn change(&mut self) -> String {
        let verb = self.pick(&["GRANT", "REVOKE"]);
        let direction = if verb == "GRANT" { "TO" } else { "FROM" };
        match self.pick(&["object", "object", "object", "object", "object", "other", "other", "role"]) {
            "other" => format!("{verb} {} {direction} {}", self.pick(OTHERS), self.pick(GRANTEES)),
            "role" => format!("{verb} sales {direction} {}", self.pick(&USERS)),
            _ => format!(
                "{verb} {} ON {} {direction} {}",
                self.pick(PRIVILEGES),
                self.pick(OBJECTS),
                self.pick(GRANTEES)
            ),
        }
    }
}

/// The rows, or the state of the error.
fn outcome(client: &mut Client, statement: &str) -> String {
    let answer = ask(client, statement);
    let is_error = ["42501 ", "42809 ", "0LP01 "].iter().any(|state| answer.starts_with(state));
    if is_error { answer[..5].to_owned() } else { answer }
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn generated_grants_allow_what_postgresql_allows() {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().expect("a number"));
    let (seed, count) = (number("GRANTS_SEED", 1_u64), number("GRANTS_COUNT", 100));
    let (cluster, postgres) = (Cluster::single(&["--partitions", "2"]), Postgres::start());
    let mut admins = [superuser(&cluster.nodes[0]), postgres.connect("ada")];
    admins.iter_mut().for_each(|admin| run(admin, SCHEMA));
    let mut users = USERS.map(|user| [sign_in(&cluster.nodes[0], user), postgres.connect(user)]);

    let (mut dice, mut history, mut refused) = (Dice(seed), String::new(), 0);
    for _ in 0..count {
        let change = dice.change();
        history += &format!("{change};\n");
        for statement in [&change, ACLS] {
            let [ours, theirs] = admins.each_mut().map(|admin| outcome(admin, statement));
            assert_eq!(ours, theirs, "seed {seed}: {statement}, after\n{history}");
        }

        for (user, sessions) in USERS.iter().zip(&mut users) {
            for _ in 0..PROBES_PER_STEP {
                let probe = dice.pick(PROBES);
                let [ours, theirs] = sessions.each_mut().map(|session| {
                    run(session, "BEGIN");
                    let outcome = outcome(session, probe);
                    run(session, "ROLLBACK");
                    outcome
                });
                assert_eq!(ours, theirs, "seed {seed}: as {user}, {probe}, after\n{history}");
                refused += u64::from(ours == "42501");
            }
        }
    }
    let probes = count * (USERS.len() * PROBES_PER_STEP) as u64;
    assert!((probes / 20..probes * 19 / 20).contains(&refused), "{refused} of {probes} were refused");
}
