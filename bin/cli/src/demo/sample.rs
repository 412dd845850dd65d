//! The demo's sample data.

use crate::failure::Failure;
use crate::sql::connect::simple_query;
use futures_util::{StreamExt, TryStreamExt, stream};
use serde_json::json;
use trandb_client::Client;

/// Planets with their equatorial diameter in kilometers and their orbital period in days.
const PLANETS: [(&str, u32, u32); 8] = [
    ("mercury", 4_879, 88),
    ("venus", 12_104, 225),
    ("earth", 12_756, 365),
    ("mars", 6_792, 687),
    ("jupiter", 142_984, 4_331),
    ("saturn", 120_536, 10_747),
    ("uranus", 51_118, 30_589),
    ("neptune", 49_528, 59_800),
];

/// Accounts to transfer money between in a transaction.
const ACCOUNTS: [&str; 3] = ["ada", "grace", "linus"];

/// Orders: enough for every partition to hold some.
const ORDERS: u32 = 500;

/// Maximum number of requests in flight.
const REQUESTS: usize = 64;

/// The destination of an order, and its number of parcels.
fn order(number: u32) -> (&'static str, u32) {
    (PLANETS[number as usize % PLANETS.len()].0, number % 7 + 1)
}

/// Writes all sample keys, and returns their number.
pub(super) async fn write(client: &Client) -> Result<usize, Failure> {
    let planets = PLANETS.iter().map(|(name, diameter, year)| {
        (format!("planet/{name}"), json!({"diameter_km": diameter, "year_days": year}).to_string())
    });
    let accounts = ACCOUNTS.iter().map(|name| (format!("account/{name}"), "100".to_owned()));
    let orders = (1..=ORDERS).map(|number| {
        let (planet, parcels) = order(number);
        (format!("order/{number:04}"), json!({"to": planet, "parcels": parcels}).to_string())
    });
    let all: Vec<_> = planets.chain(accounts).chain(orders).collect();
    let count = all.len();
    let writes = stream::iter(all).map(|(key, value)| async move { client.put(key, value).await });
    writes.buffer_unordered(REQUESTS).try_for_each(|_| async { Ok(()) }).await?;
    Ok(count)
}

/// Writes the same data as SQL tables, through a node's SQL port.
pub(super) async fn create_tables(port: u16) -> Result<(), Failure> {
    let planets = PLANETS.map(|(name, diameter, year)| format!("('{name}', {diameter}, {year})"));
    let accounts = ACCOUNTS.map(|name| format!("('{name}', 100)"));
    let orders = Vec::from_iter((1..=ORDERS).map(|number| {
        let (account, (planet, parcels)) = (ACCOUNTS[number as usize % ACCOUNTS.len()], order(number));
        format!("({number}, '{account}', '{planet}', {parcels})")
    }));
    let mut script = include_str!("tables.sql").to_owned();
    for (table, rows) in [("planets", &planets[..]), ("accounts", &accounts[..]), ("orders", &orders[..])] {
        script += &format!("INSERT INTO {table} VALUES {};", rows.join(", "));
    }

    simple_query(port, &script).await.map(drop)
}
