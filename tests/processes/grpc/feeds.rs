//! Schema events and large rows in a table's change feed.

use super::Channel;
use crate::backups::single_node;
use crate::sql::row_locks::run;
use crate::sql::statements::connect;
use trandb_proto::WatchRequest;

#[test]
#[ignore = "ci"]
fn the_last_message_of_a_transaction_has_its_schema_change() {
    const BYTES: usize = 5 << 20;
    let cluster = single_node();
    let mut sql = connect(&cluster.nodes[0].ports.postgres);
    run(&mut sql, "CREATE TABLE t (id int PRIMARY KEY, body text); INSERT INTO t VALUES (1), (2)");
    let start = cluster.client().put("clock", "tick").expect("is written").version;
    run(&mut sql, &format!("ALTER TABLE t ADD n int DEFAULT 7; UPDATE t SET body = repeat('x', {BYTES})"));

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("starts");
    let parts = runtime.block_on(async {
        let request = WatchRequest {
            table: "t".into(),
            after: Some(start.0),
            schema_events: true,
            ..WatchRequest::default()
        };
        let mut kv = Channel::to(&cluster.nodes[0]).await.kv();
        let (mut feed, mut parts) = (kv.watch(request).await.expect("starts").into_inner(), Vec::new());
        while parts.len() < 2 {
            let message = feed.message().await.expect("is read").expect("never ends");
            assert!(message.schema_events);
            for change in &message.changes {
                assert!(change.value.as_ref().is_some_and(|row| row.len() > BYTES));
                parts.push((message.partial, message.schema.is_some()));
            }
        }
        parts
    });
    assert_eq!(parts, [(true, false), (false, true)]);
}
