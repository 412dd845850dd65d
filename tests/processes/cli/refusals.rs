//! The command fails instead of ignoring an option or an empty secret, or doing a part of its work.

use crate::backups::{cli, file, refused};
use crate::harness::{Cluster, program};

#[test]
#[ignore = "ci"]
fn options_without_effect_and_empty_secrets_are_refused() {
    let (cluster, folder) = (Cluster::single(&["--partitions", "1"]), tempfile::tempdir().expect("a folder"));
    let [empty, secret] =
        [("empty", "\n"), ("secret", "correct horse")].map(|(name, text)| file(folder.path(), name, text));
    for (command, why) in [
        ("cluster policy set --replicas 1 --keyspace default", "--keyspace does not apply"),
        ("token create ada --keyspace default", "--keyspace does not apply"),
        ("sql -c SELECT --keyspace default", "--keyspace does not apply"),
        ("export -o csv", "--format csv"),
        (&format!("health --password-file {secret}"), "needs --user"),
        (&format!("health --user ada --token-file {secret}"), "either --user or --token-file"),
        (&format!("health --token-file {empty}"), "is empty"),
        (&format!("health --user ada --password-file {empty}"), "is empty"),
        (&format!("user create ada --roles admin --new-password-file {empty}"), "is empty"),
        (&format!("backup create {}/backup --key-file {empty}", folder.path().display()), "is empty"),
    ] {
        refused(&cluster, command, why);
    }

    let mut command = program(env!("CARGO_BIN_EXE_trandb"));
    let output = command.args(["health", "--addr", &cluster.addrs()]).env("TRANDB_TOKEN", "").output();
    assert_eq!(output.expect("runs").status.code(), Some(2));
}

#[test]
#[ignore = "ci"]
fn an_export_does_not_drop_expiry_times_that_its_user_cannot_read() {
    let (cluster, folder) = (Cluster::single(&["--partitions", "1"]), tempfile::tempdir().expect("a folder"));
    let password = file(folder.path(), "password", "correct horse");
    let user = |name| format!("--user {name} --password-file {password}");
    cli(&cluster, "put session ada --ttl 1h");
    cli(&cluster, &format!("user create ada --roles admin --new-password-file {password}"));
    cli(&cluster, &format!("{} role grant lister scan default/", user("ada")));
    cli(&cluster, &format!("{} user create bob --roles lister --new-password-file {password}", user("ada")));

    refused(&cluster, &format!("{} export", user("bob")), "--no-ttl");
    assert!(cli(&cluster, &format!("{} export --no-ttl", user("bob"))).contains("session"));
}
