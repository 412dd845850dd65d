//! The measured operations, their budgets and their schema.
//!
//! In a statement, `{k}` stands for a digit that selects existing rows, and `{n}` for a number that is new in each run.

/// Scripts that run in order.
pub(super) const SCHEMA: [&str; 5] = [
    "CREATE ROLE clerk",
    "CREATE TABLE members (id int PRIMARY KEY, handle text UNIQUE, motto text, notes int);
     CREATE TABLE notes (id serial PRIMARY KEY, member int REFERENCES members, title text UNIQUE, body text);
     CREATE INDEX ON notes (member);
     CREATE TABLE shops (id int PRIMARY KEY, sales int);
     CREATE TABLE goods (id int PRIMARY KEY, shop int, price int, stock int);
     CREATE TABLE receipts (id int PRIMARY KEY, member int REFERENCES members, shop int REFERENCES shops,
         good int REFERENCES goods, code text UNIQUE, token text UNIQUE);
     CREATE TABLE lines (shop int, sale int, line int, price int, PRIMARY KEY (shop, sale, line));
     CREATE TABLE tills (shop int, id int, cash int, PRIMARY KEY (shop, id));
     CREATE TABLE alarms (id int PRIMARY KEY, raised timestamptz);
     CREATE INDEX ON alarms (raised);
     CREATE TABLE visits (page int PRIMARY KEY, n int);
     CREATE TABLE tasks (id int PRIMARY KEY, state text, due int);
     CREATE INDEX ON tasks (state, due);
     CREATE TABLE journal (member int, shop int, made timestamptz);
     CREATE TABLE prices (id int PRIMARY KEY, price int, changes int);
     CREATE TABLE files (id int PRIMARY KEY, owner text, size int)",
    "INSERT INTO members SELECT n, 'handle' || n, '', 0 FROM generate_series(1, 400) n;
     INSERT INTO shops SELECT n, 0 FROM generate_series(1, 200) n;
     INSERT INTO tills SELECT shop, id, 0 FROM generate_series(1, 40) shop, generate_series(1, 5) id;
     INSERT INTO goods SELECT n, n % 9 + 1, n, 100000 FROM generate_series(1, 400) n;
     INSERT INTO tasks SELECT n, 'ready', n FROM generate_series(1, 600) n;
     INSERT INTO alarms VALUES (0, '2031-01-01');
     INSERT INTO prices SELECT n, 0, 0 FROM generate_series(1, 200) n;
     INSERT INTO files SELECT n, 'clerk', 0 FROM generate_series(1, 200) n",
    "ALTER TABLE files ENABLE ROW LEVEL SECURITY;
     CREATE POLICY own ON files USING (owner = current_user);
     GRANT ALL ON files TO clerk;
     CREATE FUNCTION count_change() RETURNS trigger LANGUAGE plpgsql AS $$
     BEGIN
         UPDATE shops SET sales = sales + 1 WHERE id = NEW.id + 100;
         INSERT INTO journal VALUES (0, NEW.id, now());
         RETURN NULL;
     END $$;
     CREATE TRIGGER count_change AFTER UPDATE ON prices FOR EACH ROW EXECUTE FUNCTION count_change();
     CREATE FUNCTION pay(seller int, who text) RETURNS int LANGUAGE plpgsql AS $$
     DECLARE payer int := (SELECT id FROM members WHERE handle = who); total int;
     BEGIN
         UPDATE shops SET sales = sales + 1 WHERE id = seller;
         UPDATE goods SET stock = stock - 1 WHERE id = seller;
         UPDATE members SET notes = notes + 1 WHERE id = payer RETURNING notes INTO STRICT total;
         INSERT INTO journal VALUES (payer, seller, now());
         RETURN total;
     END $$;
     CREATE FUNCTION cash_up(amount int, seller int) RETURNS int LANGUAGE plpgsql AS $$
     BEGIN
         FOR i IN 1..5 LOOP
             UPDATE tills SET cash = cash + amount WHERE shop = seller AND id = i;
         END LOOP;
         INSERT INTO journal VALUES (0, seller, now());
         RETURN (SELECT max(cash) FROM tills WHERE shop = seller);
     END $$;
     CREATE FUNCTION sell(seller int) RETURNS int LANGUAGE plpgsql AS $$
     DECLARE number int; cost int; total int;
     BEGIN
         SELECT notes INTO STRICT total FROM members WHERE id = seller;
         UPDATE shops SET sales = sales + 1 WHERE id = seller RETURNING sales INTO STRICT number;
         FOR i IN 1..10 LOOP
             SELECT price INTO STRICT cost FROM prices WHERE id = i * 17 + seller;
             UPDATE goods SET stock = stock - 1 WHERE id = i * 31 + seller;
             INSERT INTO lines VALUES (seller, number, i, cost);
             total := total + cost;
         END LOOP;
         RETURN total;
     END $$",
    "ANALYZE",
];

/// An operation and its budgets.
pub(super) struct Operation {
    pub(super) name: &'static str,
    pub(super) work: Work,
    /// Round trips through the best and the worst node in the default placement.
    pub(super) colocated: (u32, u32),
    /// The mean round trips of the nodes with six partitions.
    pub(super) spread: f64,
    /// Peer messages and log entries of the whole cluster in the default placement, if they have a budget.
    pub(super) traffic: Option<(u32, u32)>,
    /// The same with six partitions. Their heartbeats add about two messages to each run.
    pub(super) spread_traffic: Option<(u32, u32)>,
    /// The rows that each statement must return or change, except for transaction control.
    pub(super) rows: u64,
    /// Whether the node is idle before each run for longer than its catalog cache is valid.
    pub(super) follows_pause: bool,
    /// Whether it draws from a sequence, which is measured in steady use: a lightly used one allocates each value singly.
    pub(super) uses_sequence: bool,
    /// A statement whose locks another session holds meanwhile.
    pub(super) beside: Option<&'static str>,
}

/// The requests of an operation.
#[derive(Clone, Copy)]
pub(super) enum Work {
    Get,
    Put,
    /// Two puts in a transaction.
    Batch,
    /// Statements that are sent one by one.
    Sql(&'static [&'static str]),
    /// A script that opens a transaction, and a statement in it. Only the statement is timed, and then rolled back.
    InBlock(&'static str, &'static str),
    /// Several sessions repeat these statements at once. The result is the time from one commit to the next.
    Contended(&'static [&'static str]),
}

const fn operation(name: &'static str, work: Work, colocated: (u32, u32), spread: f64) -> Operation {
    Operation {
        name,
        work,
        colocated,
        spread,
        traffic: None,
        spread_traffic: None,
        rows: 1,
        follows_pause: false,
        uses_sequence: false,
        beside: None,
    }
}

/// One exchange with the leader.
const fn read(name: &'static str, work: Work, spread: f64) -> Operation {
    Operation { traffic: Some((3, 0)), ..operation(name, work, (0, 1), spread) }
}

/// One exchange with the leader, and one log entry.
const fn write(name: &'static str, work: Work, spread: f64) -> Operation {
    Operation { traffic: Some((9, 1)), ..operation(name, work, (1, 2), spread) }
}

/// A simple statement in a transaction block.
const fn simple(name: &'static str, statement: &'static str, spread: f64) -> Operation {
    operation(name, Work::InBlock("BEGIN", statement), (0, 1), spread)
}

/// With spread data, two of three nodes are remote from a key's leader.
const ONE_KEY: f64 = 0.7;

/// Requests to several leaders at once.
const SEVERAL_KEYS: f64 = 1.0;

/// A filtered lock is one request, or one for a timestamp if this node leads the row.
const FILTERED_KEY: f64 = 1.0;

/// The locked rows of [`LOCK_TASKS`] are tried in order, with one request for each change of leader.
const PAST_LOCKS: f64 = 8.0;

/// A timestamp, and then requests to several leaders at once.
const SNAPSHOT: f64 = 2.0;

const READ: &str = "SELECT * FROM members WHERE id = {k}";
const INSERT: &str = "INSERT INTO notes (member, title, body) VALUES ({k}, 'title{n}', '') RETURNING id";
const INSERT_WITH_KEYS: &str = "INSERT INTO receipts VALUES ({n}, {k}, 1{k}, 2{k}, 'code{n}', 'token{n}')";
const UPSERT: &str = "INSERT INTO visits VALUES ({k}, 1) ON CONFLICT (page) DO UPDATE SET n = visits.n + 1";
const INCREMENT: &str = "UPDATE members SET notes = notes + 1 WHERE id = {k}";
const NEXT_TASK: &str =
    "SELECT id FROM tasks WHERE state = 'ready' ORDER BY due LIMIT 1 FOR UPDATE SKIP LOCKED";
const DEQUEUE: &str = "UPDATE tasks SET state = 'taken' WHERE id = \
    (SELECT id FROM tasks WHERE state = 'ready' ORDER BY due LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING id";

/// More rows than any budget has round trips.
const LOCK_TASKS: Option<&str> =
    Some("SELECT id FROM tasks WHERE state = 'ready' ORDER BY due LIMIT 12 FOR UPDATE");

const ORM: &[&str] = &["BEGIN", READ, INSERT, INCREMENT, "COMMIT"];
const TRANSFER: &[&str] = &[
    "BEGIN",
    "UPDATE members SET notes = notes + 1 WHERE id = 30{k}",
    "SELECT notes FROM members WHERE id = 30{k}",
    "UPDATE goods SET stock = stock - 1 WHERE id = 5{k}",
    "UPDATE shops SET sales = sales + 1 WHERE id = {k}",
    "INSERT INTO journal VALUES (30{k}, {k}, now())",
    "COMMIT",
];
const JOIN: &str = "SELECT price, sales FROM goods JOIN shops ON shops.id = shop WHERE goods.id = {k}";

pub(super) const OPERATIONS: &[Operation] = &[
    write("kv-put", Work::Put, 2.7),
    read("kv-get", Work::Get, ONE_KEY),
    // The client library gives each batch an ID. Such a batch is not forwarded, so both commit phases start at the client's node.
    Operation { traffic: Some((28, 3)), ..operation("kv-batch", Work::Batch, (2, 4), 4.4) },
    // Autocommit statements.
    read("point-read", Work::Sql(&[READ]), ONE_KEY),
    Operation { follows_pause: true, ..read("read-after-pause", Work::Sql(&[READ]), ONE_KEY) },
    read("index-read", Work::Sql(&["SELECT * FROM members WHERE handle = 'handle{k}'"]), 2.0),
    read("join", Work::Sql(&[JOIN]), 2.4),
    write("update", Work::Sql(&["UPDATE members SET motto = 'motto{n}' WHERE id = {k}"]), 3.4),
    write("update-trigger", Work::Sql(&["UPDATE prices SET price = {n} WHERE id = {k}"]), 6.7),
    write("upsert", Work::Sql(&[UPSERT]), 3.4),
    // In a spread database too, the ID comes from the leader of its counter.
    Operation { uses_sequence: true, ..write("insert", Work::Sql(&[INSERT]), 6.0) },
    write("insert-many-keys", Work::Sql(&[INSERT_WITH_KEYS]), 5.7),
    write("dequeue", Work::Sql(&[DEQUEUE]), 7.7),
    Operation {
        beside: LOCK_TASKS,
        ..operation("dequeue-past-locks", Work::Sql(&[DEQUEUE]), (1, 2), 7.7 + PAST_LOCKS)
    },
    write("payment", Work::Sql(&["SELECT pay({k}, 'handle{k}')"]), 8.0),
    write("new-order", Work::Sql(&["SELECT sell({k})"]), 26.0),
    operation("hot-row", Work::Contended(&[INCREMENT]), (1, 1), 2.7),
    // Work with one token.
    Operation {
        spread_traffic: Some((4, 0)),
        ..read("tenant-read", Work::Sql(&["SELECT sum(cash) FROM tills WHERE shop = {k}"]), ONE_KEY)
    },
    Operation {
        spread_traffic: Some((10, 1)),
        ..write("tenant-call", Work::Sql(&["SELECT cash_up(2, {k})"]), 2.7)
    },
    Operation {
        spread_traffic: Some((11, 1)),
        ..operation(
            "hidden-key",
            Work::Sql(&["BEGIN", INCREMENT, "INSERT INTO journal VALUES ({k})", "COMMIT"]),
            (1, 3),
            3.4,
        )
    },
    Operation {
        spread_traffic: Some((6, 0)),
        rows: 2,
        ..read(
            "short-range",
            Work::Sql(&["SELECT * FROM members WHERE id BETWEEN {k} AND {k} + 1"]),
            SNAPSHOT,
        )
    },
    // A timestamp, and one request to each other node.
    Operation {
        spread_traffic: Some((8, 0)),
        ..read(
            "local-index",
            Work::Sql(&["SELECT id FROM alarms WHERE raised > '2030-01-01' ORDER BY raised LIMIT 1"]),
            SNAPSHOT,
        )
    },
    Operation {
        spread_traffic: Some((10, 1)),
        ..write("local-index-insert", Work::Sql(&["INSERT INTO alarms VALUES ({n}, now())"]), 3.4)
    },
    // Whole transaction blocks.
    // The insert draws its ID at the leader, before it can lock the key.
    Operation {
        traffic: Some((15, 1)),
        uses_sequence: true,
        ..operation("orm", Work::Sql(ORM), (1, 6), 7.0)
    },
    Operation { traffic: Some((18, 1)), ..operation("tpc-b", Work::Sql(TRANSFER), (1, 7), 6.7) },
    operation("block-hot-row", Work::Contended(&["BEGIN", INCREMENT, "COMMIT"]), (1, 2), 2.7),
    // Single statements of a transaction block.
    operation("block-empty", Work::Sql(&["BEGIN", "COMMIT"]), (0, 0), 0.0),
    simple("block-select", READ, ONE_KEY),
    simple("block-for-update", "SELECT * FROM members WHERE id = {k} FOR UPDATE", ONE_KEY),
    simple("block-update", INCREMENT, ONE_KEY),
    simple(
        "block-update-filter",
        "UPDATE goods SET stock = stock - 1 WHERE id = {k} AND stock > 0",
        FILTERED_KEY,
    ),
    operation(
        "block-update-policy",
        Work::InBlock("BEGIN; SET LOCAL ROLE clerk", "UPDATE files SET size = {n} WHERE id = {k}"),
        (0, 1),
        FILTERED_KEY,
    ),
    simple("block-delete", "DELETE FROM files WHERE id = {k}", ONE_KEY),
    Operation {
        rows: 3,
        ..simple("block-select-in", "SELECT * FROM goods WHERE id IN ({k}, 1{k}, 2{k})", SNAPSHOT)
    },
    Operation {
        rows: 3,
        ..simple("block-update-in", "UPDATE goods SET stock = 9 WHERE id IN ({k}, 1{k}, 2{k})", SNAPSHOT)
    },
    Operation {
        rows: 5,
        ..simple("block-range", "SELECT * FROM goods WHERE id BETWEEN {k}1 AND {k}5", SNAPSHOT)
    },
    simple("block-insert", INSERT_WITH_KEYS, SEVERAL_KEYS),
    simple("block-upsert", UPSERT, ONE_KEY),
    operation("block-repeatable", Work::InBlock("BEGIN ISOLATION LEVEL REPEATABLE READ", READ), (0, 1), 1.4),
    // The index, its rows, and their locks.
    Operation {
        beside: LOCK_TASKS,
        ..operation("block-skip-locked", Work::InBlock("BEGIN", NEXT_TASK), (0, 3), 3.7 + PAST_LOCKS)
    },
];
