//! What the demo's database holds.

use crate::failure::Failure;
use futures_util::{StreamExt, TryStreamExt, stream};
use serde_json::json;
use trandb_client::Client;

/// Planets with their diameter at the equator and their year.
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

/// Requests under way at once.
const REQUESTS: usize = 64;

/// Writes it all; how many keys that are.
pub(super) async fn write(client: &Client) -> Result<usize, Failure> {
    let planets = PLANETS.iter().map(|(name, diameter, year)| {
        (format!("planet/{name}"), json!({"diameter_km": diameter, "year_days": year}).to_string())
    });
    let accounts = ACCOUNTS.iter().map(|name| (format!("account/{name}"), "100".to_owned()));
    let orders = (1..=ORDERS).map(|number| {
        let (planet, ..) = PLANETS[number as usize % PLANETS.len()];
        (format!("order/{number:04}"), json!({"to": planet, "parcels": number % 7 + 1}).to_string())
    });
    let all: Vec<_> = planets.chain(accounts).chain(orders).collect();
    let count = all.len();
    let writes = stream::iter(all).map(|(key, value)| async move { client.put(key, value).await });
    writes.buffer_unordered(REQUESTS).try_for_each(|_| async { Ok(()) }).await?;
    Ok(count)
}
