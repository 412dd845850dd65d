use super::*;
use std::collections::BTreeMap;
use trandb_cluster::system::{NodeAddresses, NodeInfo};
use trandb_runtime::config::{PeerConfig, Secret};

fn system(nodes: &[(&str, u16)]) -> SystemState {
    let info = |&(host, port): &(&str, u16)| {
        let at = |offset| format!("{host}:{}", port + offset);
        let addresses = NodeAddresses { native: at(0), peer: at(1), http: at(2), ..NodeAddresses::default() };
        NodeInfo { instance: InstanceId(u64::from(port)), addresses, removed: false }
    };
    let nodes: BTreeMap<NodeId, NodeInfo> = (1..).map(NodeId).zip(nodes.iter().map(info)).collect();
    SystemState { nodes, ..SystemState::default() }
}

#[test]
fn join_command_for_the_same_machine_uses_free_ports() {
    let command = |nodes: &[(&str, u16)]| {
        join_command(&system(nodes), NodeId(1), &Config::default(), &Token::new("t0ken"))
    };
    assert_eq!(
        command(&[("127.0.0.1", 7400)]),
        "trandb-node --seeds 127.0.0.1:7401 --join t0ken --port-base 7410 --data-dir trandb-data-2"
    );
    let three = command(&[("127.0.0.1", 7400), ("127.0.0.1", 7410), ("127.0.0.1", 7423)]);
    assert!(three.ends_with("--port-base 7430 --data-dir trandb-data-4"), "{three}");
    let elsewhere = command(&[("127.0.0.1", 14610), ("127.0.0.1", 14600)]);
    assert!(elsewhere.ends_with("--port-base 14620 --data-dir trandb-data-3"), "{elsewhere}");
    assert!(command(&[("127.0.0.1", 65520)]).contains("--port-base 0 "));
}

#[test]
fn the_new_node_has_the_ports_and_the_encryption_of_the_inviting_node() {
    let mut config = Config::default();
    (config.storage.key, config.storage.key_file) = (Secret::new("k"), "/etc/key".into());
    config.http.addr = "0.0.0.0:9002".to_owned();
    let command = join_command(&system(&[("a", 9000)]), NodeId(1), &config, &Token::new("t0ken"));
    assert!(command.starts_with("TRANDB_STORAGE__KEY_FILE=/etc/key trandb-node "), "{command}");
    assert!(command.contains(" --peer 0.0.0.0:9001 --http 0.0.0.0:9002 "), "{command}");
}

#[test]
fn join_command_for_another_machine_advertises_its_hostname() {
    let command = |peer| {
        let config = Config { peer, ..Config::default() };
        join_command(&system(&[("a", 7400)]), NodeId(1), &config, &Token::new("t0ken"))
    };
    let there = "trandb-node --seeds a:7401 --join t0ken --peer 0.0.0.0:7401 --advertise \"$(hostname)\"";
    assert_eq!(command(PeerConfig::default()), format!("{there} --insecure"));
    let secret = PeerConfig { secret: Secret::new("s"), ..PeerConfig::default() };
    assert_eq!(command(secret.clone()), format!("{there} --peer-secret-file FILE"));
    let in_file = PeerConfig { secret_file: "/etc/trandb/secret".into(), ..secret };
    assert_eq!(command(in_file), format!("{there} --peer-secret-file /etc/trandb/secret"));
}

#[test]
fn the_new_node_accepts_remote_clients_if_the_inviting_node_does() {
    let mut config = Config::default();
    config.peer.secret = Secret::new("s");
    config.native.addr = "10.0.0.1:7400".to_owned();
    let command = join_command(&system(&[("a", 7400)]), NodeId(1), &config, &Token::new("t0ken"));
    assert!(command.contains(" --native 0.0.0.0:7400 ") && !command.contains("--http"), "{command}");
    assert!(command.ends_with(" --peer-secret-file FILE --insecure"), "{command}");
}
