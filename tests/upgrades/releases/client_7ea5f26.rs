//! Uses the client library as it was at 7ea5f26.

use std::time::Duration;
use trandb_client::blocking::Client;
use trandb_client::{
    Batch, BatchResult, Condition, Error, ErrorCode, Isolation, ScanRequest, TxnOptions, TxnOutcome,
};

pub(super) fn run(addr: &str) -> Result<(), Error> {
    let builder = trandb_client::Client::builder()
        .name("ledger")
        .timeout(Duration::from_secs(60))
        .connections_per_node(1);
    let client = Client::connect_with(builder, addr)?;
    client.ping()?;

    let first = client.put_if_absent("account/a", "100")?;
    let second = client.compare_and_set("account/a", first.version, "90")?;
    assert_eq!(second.previous, Some(first.version));
    let stale = client.delete_if("account/a", Condition::Version(first.version));
    assert_eq!(stale.map_err(|error| error.code), Err(ErrorCode::ConditionFailed));
    assert_eq!(client.get_at("account/a", first.version)?.map(|found| found.value), Some("100".into()));
    assert_eq!(client.exists("account/a")?, Some(second.version));

    let done = client.batch(Batch::new().put("account/b", "10").get("account/a"))?;
    assert!(
        matches!(&done.results[..], [BatchResult::Done, BatchResult::Value(Some(found))] if found.value == "90")
    );

    client.transact(|txn| {
        let balance = txn.get("account/a")?.expect("was written").value;
        txn.put("account/c", balance)
    })?;
    let txn = client.begin_with(TxnOptions { isolation: Isolation::Snapshot, ..TxnOptions::default() })?;
    txn.delete("account/b")?;
    let (id, committed) = (txn.id(), txn.commit()?);
    assert_eq!(client.outcome(id)?, TxnOutcome::Committed(committed));

    let page = client.scan(ScanRequest { prefix: "account/".into(), limit: 10, ..ScanRequest::default() })?;
    assert_eq!(
        page.entries.iter().map(|entry| entry.key.clone()).collect::<Vec<_>>(),
        ["account/a", "account/c"]
    );
    assert_eq!((client.cluster_status()?.nodes.len(), client.topology()?.partitions.len()), (1, 4));
    Ok(())
}
