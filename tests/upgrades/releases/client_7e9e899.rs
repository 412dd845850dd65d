//! Uses the client library as it was at 7e9e899.
//!
//! Its struct literals and matches are exhaustive on purpose: a new field or variant would stop such programs from compiling.

use std::time::Duration;
use trandb_client::{
    Client, Condition, Entry, Error, ErrorCode, Isolation, KeyspaceRequest, KeyspaceResponse,
    KeyspaceSettings, Lifetime, Page, ScanRequest, TxnOptions, TxnOutcome, Versioned, Written,
};

pub(super) fn run(addr: &str) -> Result<(), Error> {
    tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
        let client = Client::builder().timeout(Duration::from_secs(60)).connect(addr).await?;
        values(&client).await?;
        transactions(&client).await?;
        keyspaces(&client).await
    })
}

async fn values(client: &Client) -> Result<(), Error> {
    let hour = Some(Lifetime::Millis(3_600_000));
    let Written { version, previous } = client.put_as("login/ada", "token", Condition::Absent, hour).await?;
    let ends = Some(version.plus_millis(3_600_000));
    assert_eq!(
        (previous, client.get("login/ada").await?),
        (None, Some(Versioned { value: "token".into(), version, ends }))
    );
    assert_eq!((client.increment("logins", 2).await?, client.append("trail", "abc").await?), (2, 3));

    let scan = ScanRequest {
        prefix: "login/".into(),
        start: None,
        end: None,
        limit: 0,
        cursor: None,
        at: None,
        keys_only: false,
        keyspace: None,
        partition: None,
    };
    let Page { entries, cursor, at } = client.scan(scan).await?;
    assert!(cursor.is_none() && at >= version);
    assert_eq!(entries, [Entry { key: "login/ada".into(), value: "token".into(), version }]);

    let Error { code, message, out_of_memory } =
        client.put_if_absent("login/ada", "other").await.expect_err("exists");
    match code {
        ErrorCode::ConditionFailed => assert!(!out_of_memory),
        ErrorCode::Invalid
        | ErrorCode::TooLarge
        | ErrorCode::NotFound
        | ErrorCode::Conflict
        | ErrorCode::Unavailable
        | ErrorCode::Unknown
        | ErrorCode::Overloaded
        | ErrorCode::Denied
        | ErrorCode::Internal
        | ErrorCode::Unauthenticated => panic!("{message}"),
    }
    Ok(())
}

async fn transactions(client: &Client) -> Result<(), Error> {
    let options =
        TxnOptions { isolation: Isolation::Serializable, read_only: false, at: None, idle_timeout: None };
    let txn = client.begin_with(options).await?;
    txn.lock("logins").await?;
    txn.put("logins", "0").await?;
    let (id, committed) = (txn.id(), txn.commit().await?);
    match client.outcome(id).await? {
        TxnOutcome::Committed(at) => assert_eq!(at, committed),
        other @ (TxnOutcome::Open | TxnOutcome::Aborted(_) | TxnOutcome::Unknown) => panic!("{other:?}"),
    }
    Ok(())
}

async fn keyspaces(client: &Client) -> Result<(), Error> {
    let settings = KeyspaceSettings {
        replicas: None,
        history_ms: None,
        directory: [].into(),
        ttl_ms: None,
        keys_max: None,
        bytes_max: None,
        requests_per_second: None,
        bytes_per_second: None,
        audit: false,
    };
    match client.keyspaces(KeyspaceRequest::List).await? {
        KeyspaceResponse::List(all) => {
            assert!(all.iter().any(|view| view.name == "default" && view.settings == settings))
        }
        other @ (KeyspaceResponse::Is(_) | KeyspaceResponse::Dropped) => panic!("{other:?}"),
    }
    Ok(())
}
