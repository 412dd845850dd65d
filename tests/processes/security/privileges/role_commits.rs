//! Changes of roles commit with their transaction, or not at all.

use super::storage::http;
use super::{ask, expect, run, sign_in, superuser};
use crate::harness::Cluster;

#[test]
fn failed_commit_changes_no_role() {
    for nodes in [1, 3] {
        let cluster = Cluster::start(nodes, &["--partitions", "2"]);
        let (mut first, mut second) =
            (superuser(&cluster.nodes[0]), sign_in(&cluster.nodes[nodes - 1], "ada"));
        run(
            &mut first,
            "CREATE USER bob PASSWORD 'example'; CREATE ROLE finance; CREATE TABLE grants (id int PRIMARY KEY);
             CREATE TABLE requests (id int PRIMARY KEY, approved bool); INSERT INTO requests VALUES (1, true)",
        );
        let read = "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT * FROM requests, (SELECT count(*) FROM grants) AS granted";
        let write = "INSERT INTO grants VALUES (1); GRANT finance TO bob; CREATE USER eve PASSWORD 'example'";
        let state = "SELECT pg_has_role('bob', 'finance', 'MEMBER'), to_regrole('eve') IS NOT NULL, EXISTS (TABLE grants)";
        run(&mut first, &format!("{read}; {write}"));
        run(&mut second, &format!("{read}; UPDATE requests SET approved = false; COMMIT"));
        expect(&mut first, &[("COMMIT", "40001")]);
        expect(&mut second, &[(state, "f|f|f")]);

        run(&mut first, &format!("{read}; {write}; COMMIT"));
        assert_eq!(http(&cluster.nodes[nodes - 1], "eve", "GET", "/metrics", ""), 200);
        expect(&mut second, &[(state, "t|t|t")]);
    }
}

#[test]
#[ignore = "ci"]
fn concurrent_changes_through_the_admin_api_fail_the_commit_or_are_kept() {
    let cluster = Cluster::single(&[]);
    let node = &cluster.nodes[0];
    let mut ada = superuser(node);
    run(&mut ada, "CREATE TABLE marks (id int); CREATE USER bob PASSWORD 'example'");
    for (statement, method, path, body) in [
        ("CREATE USER eve PASSWORD 'other'", "PUT", "/admin/users/eve", r#"{"password": "example"}"#),
        ("CREATE ROLE staff", "PUT", "/admin/roles/staff", r#"{"grants": []}"#),
        ("GRANT pg_trandb_reader TO eve", "DELETE", "/admin/users/eve", ""),
    ] {
        run(&mut ada, &format!("BEGIN; INSERT INTO marks VALUES (1); CREATE ROLE early; {statement}"));
        assert!(http(node, "ada", method, path, body) < 300, "{path}");
        expect(
            &mut ada,
            &[("COMMIT", "55000"), ("SELECT count(*), to_regrole('early') FROM marks", "0|NULL")],
        );
    }

    run(&mut ada, "BEGIN; GRANT pg_trandb_reader TO bob");
    assert!(http(node, "ada", "PUT", "/admin/users/bob", r#"{"roles": ["staff"]}"#) < 300);
    run(&mut ada, "COMMIT");
    let roles =
        "SELECT pg_has_role('bob', 'pg_trandb_reader', 'MEMBER'), pg_has_role('bob', 'staff', 'MEMBER')";
    assert_eq!(ask(&mut ada, roles), "t|t");
}

/// These tests need the hooks of a debug build.
#[cfg(debug_assertions)]
mod steps {
    use super::*;
    use crate::backups::{cli, single_node};
    use crate::cluster::standby::catch_up;
    use crate::harness::{Node, eventually, within};
    use postgres::Client;
    use std::time::Duration;
    use trandb_runtime::calendar::format_time;

    /// The steps of a commit, and whether the transaction has committed there. `prepared` and `decided` are those of its partitions.
    const STEPS: [(&str, bool); 5] = [
        ("roles-prepared", false),
        ("prepared", false),
        ("decided", true),
        ("roles-committed", true),
        ("roles-resolved", true),
    ];

    /// The time in which the other nodes must change roles again.
    const RECOVERY_MAX: Duration = Duration::from_secs(20);

    /// The time in which a commit reaches a step.
    const ARRIVAL: Duration = Duration::from_millis(1500);

    fn inject(node: &Node, fault: &str) {
        assert_eq!(node.http("POST", &format!("/admin/debug/{fault}"), &[], b"").status, 204);
    }

    /// Returns a session whose transaction inserts rows, creates a role and drops another one.
    fn begin(node: &Node, round: usize) -> Client {
        let mut session = sign_in(node, "ada");
        let setup = format!("CREATE TABLE IF NOT EXISTS rounds (round int); CREATE ROLE old_{round}");
        eventually("the setup", || session.batch_execute(&setup));
        run(
            &mut session,
            &format!(
                "BEGIN; INSERT INTO rounds SELECT {round} FROM generate_series(1, 20); CREATE ROLE new_{round}; DROP ROLE old_{round}"
            ),
        );
        session
    }

    /// Whether each of the three changes is in effect.
    fn parts(node: &Node, round: usize) -> [bool; 3] {
        let query = format!(
            "SELECT EXISTS (SELECT FROM rounds WHERE round = {round}), to_regrole('new_{round}') IS NOT NULL, to_regrole('old_{round}') IS NULL"
        );
        let row = eventually("an answer", || sign_in(node, "ada").query_one(&query, &[]));
        [0, 1, 2].map(|column| row.get(column))
    }

    fn await_role_change(node: &Node, round: usize) {
        let change = format!("CREATE ROLE after_{round}");
        within(RECOVERY_MAX, || sign_in(node, "ada").batch_execute(&change)).expect("roles can be changed");
    }

    fn three_nodes() -> Cluster {
        Cluster::start_with_hooks(3, &["--partitions", "4"])
    }

    #[test]
    #[ignore = "ci"]
    fn outcome_decides_the_roles_if_the_node_exits_at_any_step() {
        let mut cluster = three_nodes();
        for (round, (step, commits)) in STEPS.into_iter().enumerate() {
            let (victim, other) = (round % 3, (round + 1) % 3);
            let mut session = begin(&cluster.nodes[victim], round);
            inject(&cluster.nodes[victim], &format!("end?at={step}"));
            assert!(session.batch_execute("COMMIT").is_err(), "{step}");
            assert_eq!(cluster.nodes[victim].wait_exit(), None, "{step}");

            await_role_change(&cluster.nodes[other], round);
            assert_eq!(parts(&cluster.nodes[other], round), [commits; 3], "{step}");
            cluster.nodes[victim].restart();
            assert_eq!(parts(&cluster.nodes[victim], round), [commits; 3], "{step}");
        }
    }

    #[test]
    #[ignore = "ci"]
    fn outcome_decides_the_roles_if_the_node_freezes_at_any_step() {
        let cluster = three_nodes();
        for (round, (step, commits)) in STEPS.into_iter().enumerate() {
            let (victim, other) = (&cluster.nodes[round % 3], &cluster.nodes[(round + 1) % 3]);
            let mut session = begin(victim, round);
            inject(victim, &format!("hold?at={step}&ms=4000"));
            let commit = std::thread::spawn(move || ask(&mut session, "COMMIT"));
            std::thread::sleep(ARRIVAL);
            victim.sigstop();

            await_role_change(other, round);
            let seen = parts(other, round);
            victim.sigcont();
            let answer = commit.join().expect("does not panic");
            assert!(seen == [seen[0]; 3] && (commits || !seen[0]), "{step}: {seen:?}");
            assert!(answer.is_empty() == seen[0] || answer.starts_with("40003"), "{step}: {answer}");
            assert_eq!(parts(victim, round), seen, "{step}");
        }
    }

    #[test]
    #[ignore = "ci"]
    fn slow_commit_is_awaited_by_other_changes() {
        let cluster = three_nodes();
        for (round, step) in ["roles-prepared", "roles-committed"].into_iter().enumerate() {
            let mut session = begin(&cluster.nodes[0], round);
            inject(&cluster.nodes[0], &format!("hold?at={step}&ms=5000"));
            let commit = std::thread::spawn(move || ask(&mut session, "COMMIT"));
            std::thread::sleep(ARRIVAL);

            assert_eq!(parts(&cluster.nodes[1], round), [round == 1; 3], "{step}");
            let path = format!("/admin/roles/other_{round}");
            assert!(cluster.nodes[2].http("PUT", &path, &[], br#"{"grants": []}"#).status < 300);
            assert_eq!(parts(&cluster.nodes[2], round), [true; 3], "{step}");
            assert_eq!(commit.join().expect("does not panic"), "", "{step}");
        }
    }

    #[test]
    #[ignore = "ci"]
    fn statement_that_waited_for_the_commit_sees_its_roles() {
        let cluster = Cluster::start_with_hooks(1, &[]);
        let node = &cluster.nodes[0];
        let (mut session, mut rival) = (begin(node, 0), sign_in(node, "ada"));
        let duplicate = std::thread::spawn(move || ask(&mut rival, "BEGIN; CREATE ROLE new_0"));
        std::thread::sleep(ARRIVAL);

        inject(node, "hold?at=roles-committed&ms=2000");
        run(&mut session, "COMMIT");
        let answer = duplicate.join().expect("does not panic");
        assert!(answer.starts_with("42710"), "the duplicate returned {answer:?}");
    }

    #[test]
    #[ignore = "ci"]
    fn backups_and_standbys_get_the_roles_with_the_rows() {
        let (source, standby) = (Cluster::start_with_hooks(1, &[]), single_node());
        let folder = tempfile::tempdir().expect("a folder");
        let (node, destination, client) = (&source.nodes[0], folder.path().display(), source.client());
        let mut session = begin(node, 0);
        cli(&source, &format!("backup create {destination}"));
        cli(&standby, &format!("standby start {} --plaintext", source.addrs()));

        // The system group's leader resolves the changes after half a second. The moment and the backup fall into that time.
        inject(node, "hold?at=roles-committed&ms=2000");
        let commit = std::thread::spawn(move || ask(&mut session, "COMMIT"));
        std::thread::sleep(Duration::from_millis(150));
        let moment = client.put("moment", "").expect("is written").version;
        cli(&source, &format!("backup create {destination}"));
        assert_eq!(commit.join().expect("does not panic"), "");

        for at in [String::new(), format!("--at {}", format_time(moment))] {
            let restored = single_node();
            cli(&restored, &format!("restore {destination} {at}"));
            let seen = parts(&restored.nodes[0], 0);
            assert_eq!(seen, [seen[0]; 3], "{at}");
        }
        eventually("the standby's changes", || match parts(&standby.nodes[0], 0) {
            [true, true, true] => Ok(()),
            parts => Err(format!("{parts:?}")),
        });
    }

    #[test]
    #[ignore = "ci"]
    fn a_promotion_completes_a_transaction_whose_roles_are_still_due() {
        let (primary, mut standby) = (single_node(), Cluster::start_with_hooks(1, &["--partitions", "2"]));
        let mut session = begin(&primary.nodes[0], 0);
        cli(&standby, &format!("standby start {} --plaintext", primary.addrs()));
        catch_up(&primary, &standby);
        inject(&standby.nodes[0], "end?at=standby-replays");
        run(&mut session, "COMMIT");
        assert_eq!(standby.nodes[0].wait_exit(), None);

        drop((session, primary));
        standby.nodes[0].restart();
        cli(&standby, "standby promote --yes");
        assert_eq!(parts(&standby.nodes[0], 0), [true; 3]);
    }
}
