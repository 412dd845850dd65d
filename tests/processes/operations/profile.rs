//! `trandb debug profile`.

use crate::harness::{Cluster, StopOnDrop, trandb};
use crate::sql::statements::connect;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

/// The file of a profile that another node takes of one that runs SQL.
fn profile_of_busy_node(options: &[&str]) -> tempfile::NamedTempFile {
    let cluster = Cluster::start(2, &["--partitions", "1"]);
    let (busy, file) = (&cluster.nodes[1], tempfile::NamedTempFile::new().expect("a file"));
    let (node, path) = (busy.view().answered_by.to_string(), file.path().display().to_string());
    let (mut session, stop) = (connect(&busy.ports.postgres), AtomicBool::new(false));

    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        scope.spawn(|| {
            while !stop.load(Ordering::Relaxed) {
                session.batch_execute("SELECT sum(n % 7) FROM generate_series(1, 20000) n").expect("it runs");
            }
        });
        let command = ["debug", "profile", "--seconds", "2", "--node", &node, "--file", &path];
        let (code, _, messages) = trandb(&cluster.nodes[0].ports.native, &[&command, options].concat());
        assert_eq!(code, 0, "{messages}");
    });
    file
}

#[test]
#[ignore = "ci"]
fn folded_stacks_name_the_busy_code() {
    let text = std::fs::read_to_string(profile_of_busy_node(&["--folded"])).expect("text");
    assert!(text.contains("trandb_sql_exec::") && !text.contains("pprof::"), "{text}");
}

#[test]
#[ignore = "ci"]
fn the_given_address_is_sampled_by_default() {
    let (cluster, file) =
        (Cluster::start(3, &["--partitions", "1"]), tempfile::NamedTempFile::new().expect("a file"));
    let path = file.path().display().to_string();
    for node in &cluster.nodes {
        let (_, _, messages) =
            trandb(&node.ports.native, &["debug", "profile", "--seconds", "1", "--file", &path]);
        assert!(messages.starts_with(&format!("sampling {} ", node.view().answered_by)), "{messages}");
    }
}

#[test]
#[ignore = "long/components: needs Go, which first compiles pprof"]
fn pprof_reads_the_profile() {
    let file = profile_of_busy_node(&[]);
    let mut pprof = Command::new("go");
    pprof.args(["tool", "pprof", "-top", "-cum", "-nodecount=500"]).arg(file.path());
    let output = pprof.output().expect("go is installed");
    let text = String::from_utf8_lossy(&output.stdout);
    let is_read = text.contains("Type: cpu") && text.contains("Duration: 2s");
    assert!(
        is_read && text.contains("trandb_sql_exec::"),
        "{text} {}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
#[ignore = "ci"]
fn mistakes_fail_before_the_wait_and_a_missing_directory_is_not_permanent() {
    let folder = tempfile::tempdir().expect("a folder");
    let [temporary, file] =
        ["temporary", "profile"].map(|name| folder.path().join(name).display().to_string());
    let cluster = Cluster::start_with(1, &["--partitions", "1"], vec![("TMPDIR", temporary.clone())]);
    let profile = |seconds, file: &str| {
        let command = ["debug", "profile", "--seconds", seconds, "--file", file];
        let (code, _, messages) = trandb(&cluster.nodes[0].ports.native, &command);
        (code, messages)
    };

    assert_eq!(profile("51", &file).0, 2);
    assert_eq!(profile("50", &format!("{temporary}/profile")).0, 74);
    assert!(profile("50", &file).1.contains("TMPDIR"));
    assert!(!std::path::Path::new(&file).exists());

    std::fs::create_dir(&temporary).expect("the folder is ours");
    assert_eq!(profile("1", &file).0, 0);
}
