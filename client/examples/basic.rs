//! Single-key operations: put, get, compare-and-set, expiry, scan and delete.
//!
//! Usage: `cargo run -p trandb-client --example basic [ADDRESS]`

use std::time::Duration;
use trandb_client::{Client, Error, ErrorCode, ScanRequest};

#[tokio::main]
async fn main() -> Result<(), Error> {
    let address = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:7400".to_owned());
    let client = Client::connect(address).await?;

    let first = client.put("example/greeting", "hello").await?;
    if let Some(found) = client.get("example/greeting").await? {
        println!("read {} at version {}", String::from_utf8_lossy(&found.value), found.version);
    }

    // The first compare-and-set changes the version, so the second one fails.
    for value in ["hello, world", "hello again"] {
        match client.compare_and_set("example/greeting", first.version, value).await {
            Ok(written) => println!("wrote {value} at version {}", written.version),
            Err(error) if error.code == ErrorCode::ConditionFailed => println!("rejected {value}: {error}"),
            Err(error) => return Err(error),
        }
    }

    client.put_for("example/session", "expires in a minute", Duration::from_secs(60)).await?;

    let mut pages = client.pages(ScanRequest { prefix: "example/".into(), ..Default::default() });
    while let Some(page) = pages.next().await? {
        for entry in page.entries {
            println!("{} = {}", String::from_utf8_lossy(&entry.key), String::from_utf8_lossy(&entry.value));
        }
    }

    client.delete("example/greeting").await?;
    Ok(())
}
