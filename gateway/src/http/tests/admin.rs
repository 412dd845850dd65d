//! The endpoints for health and cluster administration.

use super::{get, open, send};
use crate::testing::LOST_MEMBER;
use serde_json::json;
use trandb_backend::ClusterStatus;

#[tokio::test]
async fn a_member_is_removed_by_its_id() {
    let listener = open().await;
    let remove =
        async |node: &str| send(&listener, "DELETE", &format!("/admin/nodes/{node}"), &[], b"").await;
    for lost in [LOST_MEMBER.to_string(), LOST_MEMBER.0.to_string()] {
        assert_eq!(remove(&lost).await.status, 204, "{lost}");
    }
    let refused = remove("n1").await;
    assert_eq!((refused.status, refused.problem()), (412, "condition_failed".to_owned()));
    assert_eq!(refused.json()["detail"], "n1 is the only member of the cluster");
    for (node, status) in [("n2", 404), ("n0", 400), ("three", 400)] {
        assert_eq!(remove(node).await.status, status, "{node}");
    }
}

#[tokio::test]
async fn admin_endpoints_respond() {
    let listener = open().await;
    assert_eq!(get(&listener, "/healthz").await.json()["status"], "ok");
    assert_eq!(get(&listener, "/readyz").await.json()["ready"], true);
    assert_eq!(get(&listener, "/metrics").await.body, b"trandb_up 1\n");
    assert_eq!(get(&listener, "/version").await.json(), json!({"version": "1.2.3", "commit": "abc"}));

    let cluster = get(&listener, "/admin/cluster").await.json();
    let id = listener.database.cluster_id().expect("the cluster is founded");
    assert_eq!(cluster["cluster_id"], format!("{:032x}", id.0));
    assert_eq!(cluster["nodes"][0]["id"], 1);

    let verified = get(&listener, "/admin/verify").await.json();
    let replicas = &verified["partitions"][0]["replicas"];
    let digest = replicas[0]["digest"].as_str().unwrap_or_else(|| panic!("{verified}"));
    assert_eq!(*replicas, json!([{"node": 1, "digest": digest}]));
    assert_eq!(verified["identical"], true);
}

#[tokio::test]
async fn checkpoint_requires_post() {
    let listener = open().await;
    let report = send(&listener, "POST", "/admin/checkpoint", &[], b"").await.json();
    let index = report["replicas"][0]["index"].as_u64().unwrap_or_else(|| panic!("{report}"));
    assert_eq!(report, json!({"complete": true, "replicas": [{"partition": 1, "node": 1, "index": index}]}));
    assert_eq!(get(&listener, "/admin/checkpoint").await.status, 405);
}
