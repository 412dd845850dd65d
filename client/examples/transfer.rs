//! A transfer between two accounts, in a serializable transaction that is retried on conflict.
//!
//! Usage: `cargo run -p trandb-client --example transfer [ADDRESS]`

use trandb_client::{Batch, Client, Error, Txn};

const CHECKING: &str = "example/checking";
const SAVINGS: &str = "example/savings";

#[tokio::main]
async fn main() -> Result<(), Error> {
    let address = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:7400".to_owned());
    let client = Client::connect(address).await?;

    client.batch(Batch::new().put(CHECKING, "100").put(SAVINGS, "0")).await?;

    let (checking, savings) = client.transact(|txn| transfer(txn, 30)).await?;
    println!("checking: {checking}, savings: {savings}");
    Ok(())
}

/// Returns the new balances. It may run several times, so it has no effects outside the transaction.
async fn transfer(txn: Txn, amount: i64) -> Result<(i64, i64), Error> {
    let checking = balance(&txn, CHECKING).await? - amount;
    let savings = balance(&txn, SAVINGS).await? + amount;
    if checking < 0 {
        // `transact` aborts on this code and does not retry.
        return Err(Error::condition_failed("insufficient funds"));
    }

    txn.put(CHECKING, checking.to_string()).await?;
    txn.put(SAVINGS, savings.to_string()).await?;
    Ok((checking, savings))
}

async fn balance(txn: &Txn, account: &str) -> Result<i64, Error> {
    let found = txn.get(account).await?.ok_or_else(|| Error::not_found(format!("no account {account}")))?;
    let text = String::from_utf8_lossy(&found.value);
    text.parse::<i64>().map_err(|error| Error::invalid(format!("invalid balance in {account}: {error}")))
}
