//! The prompt at a terminal.

use crate::cli::terminal::Terminal;
use crate::harness::{Cluster, program, trandb};
use std::os::unix::fs::PermissionsExt;

#[test]
fn the_prompt_completes_keys_and_saves_its_history() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let addr = &cluster.nodes[0].ports.native;
    let folder = tempfile::tempdir().expect("a folder");
    let mut command = program(env!("CARGO_BIN_EXE_trandb"));
    command.args(["--addr", addr]).env("TRANDB_HISTORY", folder.path().join("history"));
    let mut terminal = Terminal::run(&mut command);
    terminal.wait_for("`help` lists the commands");
    terminal.wait_for_prompt();
    terminal.press("PUT user/ada {\"name\": \"Ada\"}\r");
    terminal.wait_for_prompt();
    // Only one key has this prefix.
    terminal.press("get us\t\r");
    terminal.wait_for("\n{\"name\": \"Ada\"}");
    terminal.wait_for_prompt();
    terminal.press("help\r");
    terminal.wait_for("Print a key's value");
    terminal.wait_for_prompt();
    terminal.press("begin\r");
    terminal.wait_for(" txn ");
    terminal.press("abort\r");
    terminal.wait_for_prompt();
    terminal.press("\u{4}");
    assert_eq!(terminal.wait(), Some(0));
    assert_eq!(trandb(addr, &["get", "user/ada"]).1, br#"{"name": "Ada"}"#);
    let history = std::fs::read_to_string(folder.path().join("history")).expect("is kept");
    assert!(history.contains("get user/ada"), "{history}");
}

#[test]
#[ignore = "ci"]
fn the_sql_prompt_reports_rollbacks_and_keeps_its_history_private() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let history = tempfile::NamedTempFile::new().expect("a file");
    std::fs::set_permissions(history.path(), PermissionsExt::from_mode(0o644)).expect("is ours");
    let mut command = program(env!("CARGO_BIN_EXE_trandb"));
    command.args(["sql", "--pg", &cluster.nodes[0].ports.postgres, "--history"]).arg(history.path());
    let mut terminal = Terminal::run(&mut command);
    terminal.wait_for("statements end with a semicolon");
    for (typed, expected) in [
        ("help", "a table's columns and indexes"),
        ("\\d missing", "there is no table missing"),
        ("copy missing from stdin;", "is not available at the prompt"),
        ("begin; select 1/0;", "22012"),
        ("commit;", "the transaction was rolled back"),
        ("select 6 * 7007;", "42042"),
    ] {
        terminal.wait_for_prompt();
        terminal.press(&format!("{typed}\r"));
        terminal.wait_for(expected);
    }
    terminal.wait_for_prompt();
    terminal.press("\u{4}");
    assert_eq!(terminal.wait(), Some(0));
    assert_eq!(history.path().metadata().expect("is there").permissions().mode() & 0o777, 0o600);
}
