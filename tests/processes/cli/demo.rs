//! `trandb demo`.

use crate::cli::terminal::{Terminal, free_port_base};
use crate::harness::program;
use crate::sql::row_locks::ask;
use crate::sql::statements::connect;

#[test]
#[ignore = "ci"]
fn a_node_is_killed_and_nothing_is_lost() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut command = program(env!("CARGO_BIN_EXE_trandb"));
    let port_base = free_port_base();
    command
        .args(["demo", "--port-base", &port_base.to_string()])
        .env("TMPDIR", folder.path())
        .env("TRANDB_HISTORY", folder.path().join("history"))
        .env("XDG_STATE_HOME", folder.path())
        .envs(crate::harness::timeouts());
    let mut terminal = Terminal::run(&mut command);
    terminal.wait_for("keys of sample data");
    terminal.wait_for("crash the leader");
    terminal.wait_for(&format!("http://127.0.0.1:{}/", port_base + 2));
    terminal.wait_for(&format!("psql -h 127.0.0.1 -p {} -U trandb trandb", port_base + 5));
    terminal.wait_for_prompt();
    terminal.press("get planet/mars\r");
    terminal.wait_for("\"diameter_km\":6792");
    terminal.wait_for_prompt();
    terminal.press("select sum(parcels) * 1000 + 1 from orders where planet = 'mars'\r");
    terminal.wait_for("252001");
    terminal.wait_for_prompt();
    terminal.press("nodes\r");
    terminal.wait_for("runs");
    terminal.wait_for_prompt();
    terminal.press("kill 2\r");
    terminal.wait_for("node 2 was killed");
    terminal.wait_for("the others have taken over");
    terminal.wait_for("All 511 keys are present and unchanged");
    terminal.wait_for_prompt();
    let mut session = connect(&format!("127.0.0.1:{}", port_base + 5));
    let parcels = "SELECT sum(parcels) FROM orders JOIN planets ON name = planet WHERE year_days = 687";
    assert_eq!(ask(&mut session, parcels), "252");
    terminal.press("kill 3\r");
    terminal.wait_for("no majority");
    terminal.wait_for_prompt();
    terminal.press("start 3\r");
    terminal.wait_for("node 3 is back");
    terminal.wait_for_prompt();
    terminal.press("start 2\r");
    terminal.wait_for("node 2 is back");
    terminal.wait_for_prompt();
    terminal.press("\u{4}");
    terminal.wait_for("The demo has ended");
    assert_eq!(terminal.wait(), Some(0));
    let left: Vec<_> = std::fs::read_dir(folder.path())
        .expect("is there")
        .flatten()
        .map(|entry| entry.file_name())
        .collect();
    assert!(left.iter().all(|name| !name.to_string_lossy().starts_with("trandb-demo")), "{left:?}");
}
