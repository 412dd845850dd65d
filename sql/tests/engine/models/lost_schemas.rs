//! Objects whose schema an earlier release has dropped without them.

use super::{Client, with_client};
use crate::harness::now;
use trandb_sql::kv::catalog::{bump_version, write_object};
use trandb_sql::store::Begin;

#[test]
fn orphans_can_be_recovered_and_belong_to_one_database() {
    with_client(|client| {
        client.execute("CREATE DATABASE other;\nCREATE SCHEMA gone;\nCREATE TABLE gone.orphan AS SELECT 7;");
        let id = client.rows("SELECT 'gone'::regnamespace::oid").concat().parse().expect("an OID");
        now(async {
            let mut store = client.shared.database.begin(Begin::default()).await?;
            bump_version(&mut store).await?;
            write_object(&mut store, id, None).await?;
            store.commit().await
        })
        .expect("deletes the record");

        let (listed, mut other) =
            ("SELECT 1 FROM pg_class WHERE relname = 'orphan'", Client::new(client.shared.clone()));
        now(other.session.enter("other")).expect("connects");
        assert!(other.rows(listed).is_empty());
        assert_eq!(client.rows(&format!("TABLE lost_and_found_{id}.orphan")), ["7"]);
        client.rows(&format!("DROP SCHEMA lost_and_found_{id} CASCADE"));
        assert!(client.rows(listed).is_empty());
    });
}
