//! The Rust client's SQL, locks, elections, typed values and range deletes.

use crate::backups::single_node;
use crate::harness::{Cluster, TEST_TIMEOUT};
use futures_util::future::try_join_all;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use trandb_client::sql::SqlError;
use trandb_client::{Client, ErrorCode, ScanRequest};

async fn connect(cluster: &Cluster) -> Client {
    Client::builder().timeout(TEST_TIMEOUT).sql_sessions(3).connect(cluster.addrs()).await.expect("connects")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn sql_survives_conflicts_schema_changes_cancellations_and_a_killed_node() {
    let mut cluster = Cluster::start(3, &["--partitions", "2"]);
    cluster.wait_spread();
    let client = connect(&cluster).await;
    client.execute("CREATE TABLE t (id int PRIMARY KEY, n int)", &[]).await.unwrap();
    assert_eq!(
        client.bulk_insert("t", &[], (0..3000).map(|id| [id % 2999, 0])).await.unwrap_err().sqlstate(),
        Some("23505")
    );
    assert_eq!(
        client.bulk_insert("t", &[], [vec![1, 2], vec![3]]).await.unwrap_err().code,
        ErrorCode::Invalid
    );
    assert_eq!(
        client.bulk_insert("public.t", &["n", "id"], (0..3000).map(|id| [0, id])).await.unwrap(),
        3000
    );

    let increment = |client: Client| async move {
        client
            .sql_transact(|txn| async move {
                let n: i32 = txn.execute("SELECT n FROM t WHERE id = 1", &[]).await?.rows[0].get(0);
                sleep(Duration::from_millis(20)).await;
                txn.execute("UPDATE t SET n = $1 WHERE id = 1", &[&(n + 1)]).await
            })
            .await
            .unwrap()
    };
    try_join_all((0..8).map(|_| tokio::spawn(increment(client.clone())))).await.unwrap();
    assert!(client.metrics().reruns > 0);

    let ignoring = client.sql_transact(|txn| async move {
        txn.execute("DELETE FROM t WHERE id = 1", &[]).await?;
        Ok::<_, SqlError>(txn.execute("SELECT 1 / 0", &[]).await.is_ok())
    });
    assert_eq!(ignoring.await.unwrap_err().sqlstate(), Some("22012"));
    for sql in ["BEGIN", "SET search_path = nowhere"] {
        assert!(client.execute(sql, &[]).await.unwrap_err().message.contains("pooled session"));
    }
    for _ in 0..4 {
        assert!(
            timeout(Duration::from_millis(100), client.execute("SELECT pg_sleep(600)", &[])).await.is_err()
        );
    }

    let find = client.prepare("SELECT * FROM t WHERE id = $1").await.unwrap();
    assert_eq!(find.execute(&[&1]).await.unwrap().rows[0].get::<_, i32>("n"), 8);
    client.execute("ALTER TABLE t ADD extra text", &[]).await.unwrap();
    let three = || try_join_all((0..3).map(|_| find.execute(&[&1])));
    three().await.unwrap();
    cluster.nodes[0].kill9();
    sleep(Duration::from_millis(200)).await;
    assert!(three().await.unwrap().iter().all(|found| found.rows[0].len() == 3));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn locks_exclude_renew_expire_and_fence() {
    const TTL: Duration = Duration::from_secs(6);
    let cluster = single_node();
    let client = connect(&cluster).await;
    let enter = |client: Client| async move {
        let lock = client.lock("mutex", TEST_TIMEOUT).await.unwrap();
        assert_eq!(client.increment("inside", 1).await.unwrap(), 1);
        assert!(client.get_as("token").await.unwrap() < Some(lock.token()));
        client.set("token", lock.token()).await.unwrap();
        client.increment("inside", -1).await.unwrap();
    };
    try_join_all((0..8).map(|_| tokio::spawn(enter(client.clone())))).await.unwrap();
    assert_eq!(client.try_lock("inside", TTL).await.unwrap_err().code, ErrorCode::Invalid);

    let election = client.election("leader");
    let first = election.campaign("first", TTL).await.unwrap();
    let leader = election.leader().await.unwrap();
    assert!(
        timeout(TTL + Duration::from_secs(1), election.changed(leader.as_ref())).await.is_err(),
        "is renewed"
    );
    let txn = client.begin().await.unwrap();
    first.check(&txn).await.unwrap();
    txn.put("guarded", "first").await.unwrap();

    cluster.nodes[0].sigstop();
    timeout(TTL, first.lost()).await.expect("gives up before the TTL ends");
    cluster.nodes[0].sigcont();
    let second = timeout(TEST_TIMEOUT, election.campaign("second", TEST_TIMEOUT)).await.unwrap().unwrap();
    assert!(second.token() > first.token());
    assert_eq!(txn.commit().await.unwrap_err().code, ErrorCode::Conflict);
    assert_eq!(first.release().await.unwrap_err().code, ErrorCode::ConditionFailed);
    assert_eq!(election.leader().await.unwrap().unwrap().value, "second");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn elections_outlast_an_outage() {
    const TIMEOUT: Duration = Duration::from_secs(1);
    let mut cluster = single_node();
    let client = connect(&cluster).await;
    client.put("leader", "7 first").await.unwrap();
    let known = client.election("leader").leader().await.unwrap();
    let [spare, observer] = [(); 2].map(|()| client.with_timeout(TIMEOUT).election("leader"));
    let campaign = tokio::spawn(async move { spare.campaign("second", Duration::from_secs(10)).await });
    let changed = tokio::spawn(async move { observer.changed(known.as_ref()).await });

    cluster.nodes[0].kill9();
    sleep(3 * TIMEOUT).await;
    cluster.nodes[0].restart();
    client.delete("leader").await.unwrap();
    let lock = timeout(TEST_TIMEOUT, campaign).await.unwrap().unwrap().unwrap();
    let leader = timeout(TEST_TIMEOUT, changed).await.unwrap().unwrap().unwrap();
    assert!(lock.token() > 7 && leader.is_none_or(|leader| leader.value == "second"));
}

#[test]
#[ignore = "ci"]
fn a_closure_with_its_own_error_type_is_rerun_or_rolled_back() {
    let cluster = single_node();
    let client = cluster.client();
    let batch = (0..2500).fold(trandb_client::Batch::new(), |batch, nth| batch.put(format!("k{nth}"), ""));
    client.batch(batch).unwrap();
    let range = || ScanRequest { prefix: "k".into(), ..ScanRequest::default() };
    assert_eq!(client.delete_range(ScanRequest::default()).unwrap_err().code, ErrorCode::Invalid);

    let mut runs = 0;
    let result = client.try_transact(|txn| -> Result<(), Box<dyn std::error::Error>> {
        runs += 1;
        if runs == 1 {
            txn.with_keyspace("default").abort()?;
        }
        Err(format!("{} are too many", txn.delete_range(range())?).into())
    });
    assert_eq!((result.unwrap_err().to_string(), runs), ("2500 are too many".to_owned(), 2));
    assert_eq!(client.clone().pages(range()).map(|page| page.unwrap().entries.len()).sum::<usize>(), 2500);
    assert_eq!([(); 2].map(|()| client.delete_range(range()).unwrap()), [2500, 0]);
}
