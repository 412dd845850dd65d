use super::*;
use crate::testing;
use trandb_runtime::disk::SimDisk;

/// How often the node repeats its join request. Far fewer unrelated entries are logged meanwhile.
const TIMES: u64 = 100;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unchanged_join_request_writes_no_log_entry() {
    let node = testing::start(testing::options(&SimDisk::new(), |_| ()))
        .await
        .unwrap_or_else(|error| panic!("{error}"));
    testing::wait_ready(&node).await;
    let context = &node.kv().context;
    let before = context.system();
    let NodeInfo { instance, addresses, .. } = before.nodes[&context.node].clone();
    let entries = || context.replicas.system_group.core(|group| group.last().index).unwrap_or(0);

    let had = entries();
    for _ in 0..TIMES {
        let answer =
            admit(context, instance, context.node, addresses.clone(), JoinCredentials::default()).await;
        assert!(
            matches!(answer, BootstrapResponse::Joined { node, .. } if node == context.node),
            "{answer:?}"
        );
    }
    assert!(entries() < had + TIMES, "{had} entries have become {}", entries());

    let elsewhere = NodeAddresses { http: "elsewhere:1".into(), ..addresses.clone() };
    let answer = admit(context, instance, context.node, elsewhere.clone(), JoinCredentials::default()).await;
    assert!(matches!(answer, BootstrapResponse::Joined { .. }), "{answer:?}");
    // The address is wrong, and the node corrects it itself.
    let mut system = context.system.subscribe();
    system.wait_for(|system| system.nodes[&context.node].addresses == addresses).await.expect("goes on");
    assert!(context.system().epoch > before.epoch);

    let other = admit(
        context,
        InstanceId(instance.0 + 1),
        context.node,
        addresses.clone(),
        JoinCredentials::default(),
    )
    .await;
    assert!(matches!(other, BootstrapResponse::Refused(_)), "{other:?}");
    node.shutdown().await;
}
