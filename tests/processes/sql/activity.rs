//! Finding and ending SQL sessions, through other nodes than their own.

use crate::harness::{Cluster, eventually};
use crate::security::privileges::{ask, run, sign_in, superuser};

#[test]
#[ignore = "ci"]
fn an_operator_finds_and_ends_a_lock_holder_on_another_node() {
    let cluster = Cluster::start(3, &["--partitions", "2"]);
    let [first, second, third] = [0, 1, 2].map(|node| &cluster.nodes[node]);
    let mut ada = superuser(first);
    run(
        &mut ada,
        "CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t VALUES (1); CREATE USER bob PASSWORD 'example';
         CREATE USER eve PASSWORD 'example'; CREATE USER olga PASSWORD 'example' IN ROLE pg_trandb_operator; GRANT ALL ON t TO bob",
    );
    let (mut bob, mut eve, mut olga) =
        (sign_in(second, "bob"), sign_in(third, "eve"), sign_in(third, "olga"));
    let pid = ask(&mut bob, "SELECT pg_backend_pid()");
    run(&mut bob, "SET application_name = 'stuck'; BEGIN; DELETE FROM t WHERE k < 4711");

    let seen = "SELECT pid, application_name, state, query FROM pg_stat_activity WHERE usename = 'bob'";
    assert_eq!(ask(&mut olga, seen), format!("{pid}|stuck|idle in transaction|DELETE FROM t WHERE k < ?"));
    assert_eq!(ask(&mut eve, seen), format!("{pid}|stuck|NULL|<insufficient privilege>"));
    assert_eq!(ask(&mut olga, "SELECT count(DISTINCT pid) >= 4 FROM pg_stat_activity"), "t");

    let terminate = |user: &str| {
        format!("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{user}' LIMIT 1")
    };
    assert!(ask(&mut eve, &terminate("bob")).starts_with("42501"));
    assert!(ask(&mut eve, &format!("SELECT pg_cancel_backend({pid})")).starts_with("42501"));
    assert!(ask(&mut olga, &terminate("ada")).starts_with("42501"));
    assert_eq!(ask(&mut olga, "SELECT pg_terminate_backend(7), pg_cancel_backend(-1)"), "f|f");
    assert_eq!(ask(&mut olga, &terminate("bob")), "t");
    assert_eq!(ask(&mut ada, "SELECT k FROM t FOR UPDATE"), "1", "the deletion was rolled back");
    assert!(bob.simple_query("COMMIT").is_err());

    // A user cancels, and then terminates, its own running statement.
    for (function, survives) in [("pg_cancel_backend", true), ("pg_terminate_backend", false)] {
        let mut sleeper = sign_in(first, "eve");
        std::thread::scope(|scope| {
            let sleep = scope.spawn(|| sleeper.batch_execute("SELECT pg_sleep(120)"));
            let signal = format!(
                "SELECT {function}(pid) FROM pg_stat_activity WHERE state = 'active' AND query = 'SELECT pg_sleep(?)'"
            );
            eventually("the statement is found", || {
                Some(ask(&mut eve, &signal)).filter(|it| it == "t").ok_or("none")
            });
            let error = sleep.join().expect("it returns").expect_err("it is interrupted");
            match error.code() {
                Some(state) => assert_eq!(state.code(), if survives { "57014" } else { "57P01" }),
                // The driver may see the end of the connection before the last message.
                None => assert!(!survives && error.is_closed(), "{error}"),
            }
        });
        assert_eq!(sleeper.simple_query("SELECT 1").is_ok(), survives);
    }
}
