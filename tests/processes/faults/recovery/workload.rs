//! Writers that use every key type and size, and the model of what was acknowledged to them.

use super::site::Endpoint;
use crate::backups::entries;
use crate::harness::{TEST_TIMEOUT, within};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, RngExt};
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;
use trandb_client::FeedChange;

/// Key types of tables, each with values that its key encoding could confuse or lose.
const KEY_TYPES: &[(&str, &[&str])] = &[
    ("bigint", &["0", "-9223372036854775808", "7"]),
    ("numeric", &["1.50", "-0.000001", "123456789012"]),
    ("float8", &["0.1", "-1e300", "NaN"]),
    ("text", &["", "山西", "a\"b\\"]),
    ("char(4)", &["a", "ab c"]),
    ("bytea", &["\\x00", "\\x00ff", ""]),
    ("boolean", &["t", "f"]),
    ("uuid", &["00000000-0000-0000-0000-000000000000", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"]),
    ("date", &["2024-02-29", "infinity"]),
    ("timestamptz", &["2024-03-10 12:00:00.000001+05", "-infinity"]),
    ("timetz", &["12:00+01", "11:00+00"]),
    ("interval", &["1 month", "36 hours", "-1 second"]),
    ("inet", &["10.0.0.1/8", "::1"]),
    ("jsonb", &["{\"a\": 1.0}", "[null]"]),
    ("numeric[]", &["{1.0,NULL}", "{}"]),
    ("mood", &["low", "fine"]),
];

/// The second key column of each table has this many values.
const PARTS: usize = 2;

const SIZES: [usize; 6] = [0, 1, 16, 200, 5_000, 70_000];
const LARGEST_VALUE: usize = 4 << 20;
const LARGEST_ROW: usize = 15 << 20;

/// A keyspace or a table.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    Keyspace(&'static str),
    Table(String),
}

/// The length and hash of each value, by key. The key of a row is its JSON.
pub(super) type Contents = BTreeMap<Vec<u8>, (usize, u64)>;

pub(super) type Model = BTreeMap<Source, Contents>;

fn digest(value: &[u8]) -> (usize, u64) {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    (value.len(), hasher.finish())
}

fn json(text: &[u8]) -> serde_json::Value {
    serde_json::from_slice(text).expect("is JSON")
}

fn row_key(text: &[u8]) -> Vec<u8> {
    json(text).to_string().into_bytes()
}

impl Source {
    pub(super) fn read(&self, site: &Endpoint, token: &str, sql: &mut postgres::Client) -> Contents {
        match self {
            Self::Keyspace(name) => {
                let mut client = site.client(token, TEST_TIMEOUT).expect("a node answers");
                client.set_keyspace(*name);
                entries(&client, None).iter().map(|(key, value)| (key.to_vec(), digest(value))).collect()
            }
            Self::Table(name) => {
                let query = format!("SELECT json_build_object('k', k, 'part', part)::text, v FROM {name}");
                let rows = sql.query(&query, &[]).expect(&query);
                let text = |row: &postgres::Row, column: usize| row.get::<_, String>(column).into_bytes();
                rows.iter().map(|row| (row_key(&text(row, 0)), digest(&text(row, 1)))).collect()
            }
        }
    }

    /// Applies a change that this source's feed has delivered.
    pub(super) fn apply(&self, change: &FeedChange, contents: &mut Contents) {
        let (key, value) = match self {
            Self::Keyspace(_) => (change.key.to_vec(), change.value.as_deref().map(digest)),
            Self::Table(_) => {
                let column = |row| digest(json(row)["v"].as_str().expect("is text").as_bytes());
                (row_key(&change.key), change.value.as_deref().map(column))
            }
        };
        set(contents, key, value);
    }
}

fn set(contents: &mut Contents, key: Vec<u8>, value: Option<(usize, u64)>) {
    match value {
        Some(value) => contents.insert(key, value),
        None => contents.remove(&key),
    };
}

/// Gives all rows of a table one value.
pub(super) fn set_all(model: &mut Model, table: &str, value: &str) {
    let contents = model.get_mut(&Source::Table(table.to_owned())).expect("is modeled");
    contents.values_mut().for_each(|old| *old = digest(value.as_bytes()));
}

/// A key that writers use.
#[derive(Clone)]
pub(super) struct Slot {
    source: Source,
    key: Vec<u8>,
    /// The key columns of a row, as SQL.
    columns: String,
}

/// Creates the keyspaces and tables, and returns their keys.
pub(super) fn create_schema(sql: &mut postgres::Client, cli: impl Fn(&str)) -> Vec<Slot> {
    cli("keyspace create texts");
    cli("keyspace create binary --keys bytes --placement range --compression lz4");
    let texts =
        ["a".to_owned(), "山西/ü".to_owned(), "k".repeat(1024)].map(|key| ("texts", key.into_bytes()));
    let binary = [vec![0], vec![0xff, 0xbf], vec![0xff; 16 << 10]].map(|key| ("binary", key));
    let slot = |(name, key)| Slot { source: Source::Keyspace(name), key, columns: String::new() };
    let mut slots: Vec<_> = texts.into_iter().chain(binary).map(slot).collect();

    sql.batch_execute("CREATE TYPE mood AS ENUM ('low', 'fine')").expect("is created");
    for (nth, (kind, values)) in KEY_TYPES.iter().enumerate() {
        let create = format!("CREATE TABLE t{nth} (k {kind}, part int, v text, PRIMARY KEY (k, part))");
        sql.batch_execute(&create).expect(&create);
        for (value, part) in values.iter().flat_map(|value| (0..PARTS).map(move |part| (value, part))) {
            let query = format!("SELECT json_build_object('k', '{value}'::{kind}, 'part', {part})::text");
            let key = row_key(sql.query_one(&query, &[]).expect(&query).get::<_, &str>(0).as_bytes());
            slots.push(Slot {
                source: Source::Table(format!("t{nth}")),
                key,
                columns: format!("'{value}'::{kind}, {part}"),
            });
        }
    }
    slots
}

pub(super) fn empty_model(slots: &[Slot]) -> Model {
    slots.iter().map(|slot| (slot.source.clone(), Contents::new())).collect()
}

/// Writes to whichever site accepts it. A failed write is repeated until it is acknowledged, so the model is exact.
pub(super) struct Writer<'a> {
    pub(super) sites: [Endpoint; 2],
    pub(super) token: &'a str,
    pub(super) model: &'a mut Model,
    /// A key is left out after a failure, because the failed write could still overtake a later one.
    pub(super) slots: Vec<Slot>,
    pub(super) random: StdRng,
    pub(super) failures: usize,
    pub(super) sessions: (Option<trandb_client::blocking::Client>, Option<postgres::Client>),
}

impl Writer<'_> {
    /// Deletes the large values of earlier rounds, which would slow down all later ones.
    pub(super) fn delete_large(&mut self) {
        for slot in self.slots.clone() {
            if self.model[&slot.source].get(&slot.key).is_some_and(|(length, _)| *length >= LARGEST_VALUE) {
                self.write(&slot, None);
            }
        }
    }

    /// Writes one value and one row of the largest sizes.
    pub(super) fn write_large(&mut self) {
        for (is_table, size) in [(false, LARGEST_VALUE), (true, LARGEST_ROW)] {
            let slot = self.choose(is_table);
            self.write(&slot, Some(size));
        }
    }

    pub(super) fn write_any(&mut self) {
        let is_table = self.random.random_bool(0.7);
        let (slot, is_put) = (self.choose(is_table), self.random.random_bool(0.7));
        let size = SIZES.choose(&mut self.random).copied().filter(|_| is_put);
        self.write(&slot, size);
    }

    fn choose(&mut self, is_table: bool) -> Slot {
        let fitting: Vec<_> = self.slots.iter().filter(|slot| slot.columns.is_empty() != is_table).collect();
        fitting.choose(&mut self.random).copied().unwrap_or(&self.slots[0]).clone()
    }

    fn write(&mut self, slot: &Slot, size: Option<usize>) {
        let stamp = format!("{:016x}", self.random.next_u64());
        let value = size.map(|size| stamp.repeat(size.div_ceil(16))[..size].to_owned());
        let failures = self.failures;
        let written = within(4 * TEST_TIMEOUT, || {
            self.attempt(slot, value.as_deref()).inspect_err(|_| {
                self.failures += 1;
                self.sessions = (None, None);
            })
        });
        written.unwrap_or_else(|error| panic!("a write to {:?} is never acknowledged: {error}", slot.source));
        if self.failures != failures {
            self.slots.retain(|other| (&other.source, &other.key) != (&slot.source, &slot.key));
        }
        let contents = self.model.get_mut(&slot.source).expect("is modeled");
        set(contents, slot.key.clone(), value.map(|value| digest(value.as_bytes())));
    }

    fn attempt(&mut self, slot: &Slot, value: Option<&str>) -> Result<(), String> {
        let site = &self.sites[self.failures % 2];
        match &slot.source {
            Source::Keyspace(name) => {
                let client = match &mut self.sessions.0 {
                    Some(client) => client,
                    none => none.insert(site.client(self.token, Duration::from_secs(10))?),
                };
                client.set_keyspace(*name);
                let written = match value {
                    Some(value) => client.put(&slot.key, value.to_owned()),
                    None => client.delete(&slot.key),
                };
                written.map(drop).map_err(|error| error.to_string())
            }
            Source::Table(name) => {
                let sql = match &mut self.sessions.1 {
                    Some(sql) => sql,
                    none => none.insert(site.sql(self.failures / 2)?),
                };
                let columns = &slot.columns;
                let written = match value {
                    Some(value) => sql.execute(
                        &format!("INSERT INTO {name} (k, part, v) VALUES ({columns}, $1) ON CONFLICT (k, part) DO UPDATE SET v = excluded.v"),
                        &[&value],
                    ),
                    None => sql.execute(&format!("DELETE FROM {name} WHERE (k, part) = ({columns})"), &[]),
                };
                written.map(drop).map_err(|error| format!("{error:?}"))
            }
        }
    }
}
