//! A lock of the Rust client that a gRPC client takes over.

use super::{Channel, run};
use crate::backups::single_node;
use crate::harness::TEST_TIMEOUT;
use std::time::Duration;
use trandb_client::{Client, ErrorCode, Isolation, TxnOptions};
use trandb_proto::PutRequest;

/// No renewal falls into the test.
const TTL: Duration = Duration::from_secs(3600);

#[test]
#[ignore = "ci"]
fn a_checked_lock_fences_at_every_isolation_level() {
    let cluster = single_node();
    run(async {
        let client = Client::builder().timeout(TEST_TIMEOUT).connect(cluster.addrs()).await.unwrap();
        let mut kv = Channel::to(&cluster.nodes[0]).await.kv();
        for isolation in
            [Isolation::Serializable, Isolation::Snapshot, Isolation::Statements, Isolation::ReadCommitted]
        {
            let (key, options) =
                (format!("{isolation:?}"), TxnOptions { isolation, ..TxnOptions::default() });
            let lock = client.lock(&key, TTL).await.unwrap();
            let fenced_put = async |value: &'static str| {
                let txn = client.begin_with(options).await.unwrap();
                lock.check(&txn).await?;
                txn.put("guarded", value).await.map(|()| txn)
            };
            fenced_put("held").await.unwrap().commit().await.unwrap();
            let reader = client.begin_with(TxnOptions { read_only: true, ..options }).await.unwrap();
            lock.check(&reader).await.unwrap();
            reader.commit().await.unwrap();

            let late = fenced_put("lost").await.unwrap();
            let value = format!("{} ", lock.token() + 1).into();
            kv.put(PutRequest { key: key.clone().into(), value, ..PutRequest::default() }).await.unwrap();
            assert_eq!(late.commit().await.expect_err(&key).code, ErrorCode::Conflict);
            assert_eq!(fenced_put("lost").await.expect_err(&key).code, ErrorCode::ConditionFailed);
            assert_eq!(client.get("guarded").await.unwrap().unwrap().value, "held");
        }
    });
}
