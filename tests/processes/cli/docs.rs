//! Checks that every command in the README and in `docs/` works, in the order of the text.
//!
//! The commands run in one shell, as a reader would type them. The placeholders `<id>` and `<version>` are replaced with the value that was
//! last printed. Hosts and ports are replaced with those of the test's nodes.

use crate::harness::{Cluster, Node, Ports, clean, eventually, timeouts};
use rustix::process::{Pid, Signal, kill_process_group};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

/// The pages that need only a running node, in reading order.
const BASIC: [&str; 8] = [
    "docs/tutorial/first-steps.md",
    "docs/clients/command-line.md",
    "docs/clients/import-export.md",
    "docs/clients/keyspaces.md",
    "docs/clients/transactions.md",
    "docs/internals/testing.md",
    "docs/sql/migrations.md",
    "docs/administration/troubleshooting.md",
];

/// The pages that have a test of their own. That of `clients/README.md` is in `sdk/conformance`, and that of `moving-from-postgresql.md`
/// in `tests/postgres/replication/imports.py`.
const OTHERS: [&str; 14] = [
    "README.md",
    "docs/tutorial/cluster.md",
    "docs/sql/moving-from-postgresql.md",
    "docs/administration/backup.md",
    "docs/clients/rust.md",
    "docs/clients/README.md",
    "docs/administration/monitoring.md",
    "docs/administration/operations.md",
    "docs/administration/regions.md",
    "docs/administration/scaling.md",
    "docs/administration/security.md",
    "docs/sql/README.md",
    "docs/sql/dumps.md",
    "docs/administration/upgrading.md",
];

/// Commands that are skipped, because they build or run until they are stopped. `local.rs`, `demo.rs`, `prompt.rs`, `cluster/recovery.rs`
/// and the tests of `trandb-sim` run those programs.
const NOT_RUN: [&str; 9] = [
    ".ci/run ",
    "cargo ",
    "just ",
    "git ",
    "docker ",
    "trandb-node",
    "trandb local",
    "trandb demo",
    "TRANDB_PEER_SECRET=",
];

/// The marker that precedes a command's exit code.
const END: &str = "-- ended with ";

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read(page: &str) -> String {
    std::fs::read_to_string(repository().join(page)).expect(page)
}

#[test]
fn every_page_with_commands_is_tested_and_names_existing_recipes() {
    let recipes = read("justfile");
    let mut pages = vec!["README.md".to_owned()];
    let parts = ["tutorial", "sql", "administration", "clients", "reference", "internals"];
    for folder in
        &Vec::from_iter(parts.map(|part| format!("docs/{part}")).into_iter().chain(["docs".to_owned()]))
    {
        let entries = std::fs::read_dir(repository().join(folder)).expect(folder);
        let names = entries.map(|entry| entry.expect("is read").file_name().to_string_lossy().into_owned());
        pages.extend(names.filter(|name| name.ends_with(".md")).map(|name| format!("{folder}/{name}")));
    }
    for page in &pages {
        let text = read(page);
        let is_tested = BASIC.contains(&page.as_str()) || OTHERS.contains(&page.as_str());
        assert!(is_tested || commands(&text).is_empty(), "no test runs the commands of {page}");
        for rest in text.split("`just ").skip(1).chain(text.split("\njust ").skip(1)) {
            let recipe = rest.split([' ', '`', '\n']).next().expect("a word");
            let exists = recipes.lines().any(|line| line.split([' ', ':']).next() == Some(recipe));
            assert!(exists, "{page}: there is no recipe {recipe}");
        }
    }
}

#[test]
#[ignore = "ci"]
fn every_command_of_the_docs_works_in_order() {
    let cluster = Cluster::single(&["--partitions", "4", "--group", "europe"]);
    let mut shell = Shell::start(&cluster.nodes[0].ports);
    // The only node stands for both groups of the keyspaces page.
    let pages = BASIC.map(|page| read(page).replace("=america", "=europe"));
    let run: usize = pages.iter().map(|page| shell.run_all(commands(page))).sum();
    assert!(run > 15, "only {run} commands were found");
}

#[test]
#[ignore = "ci/drivers: needs psql"]
fn the_cluster_tutorial_works() {
    let (first, mut page) = (Ports::free_range(40), read("docs/tutorial/cluster.md"));
    for offset in [0, 1, 2, 5, 10, 11, 15, 20, 21, 25, 30] {
        page = page.replace(&(7500 + offset).to_string(), &format!("<port {offset}>"));
    }
    for offset in 0..40 {
        page = page.replace(&format!("<port {offset}>"), &(first + offset).to_string());
    }

    let mut shell = Shell::start(&Ports::free(1)[0]);
    shell.run_all(["unset TRANDB_ADDR TRANDB_PG".to_owned()]);
    shell.run_all(timeouts().map(|(name, value)| format!("export {name}={value}")));
    // A loop of the page must not wait forever.
    shell.run_all(["sleep() { command sleep \"$@\"; [ $((++sleeps)) -lt 120 ] || exit; }".to_owned()]);
    shell.run_all(commands(&page));

    let words = shell.seen.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    let words = words.collect::<Vec<_>>().join(" ");
    for expected in ["balance 1000 120", "max 100000 121", "max 100000 122", "trandb ready"] {
        assert!(words.contains(expected), "no command printed {expected:?}: {}", shell.seen);
    }
}

/// The page names partitions of a new cluster, which a gather of the other pages' tables would replace.
#[test]
#[ignore = "ci"]
fn the_scaling_page_works() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let run =
        Shell::start(&cluster.nodes[0].ports).run_all(commands(&read("docs/administration/scaling.md")));
    assert!(run > 5, "only {run} commands were found");
}

#[test]
#[ignore = "ci"]
fn the_regions_page_works() {
    let (cluster, page) = (crate::cluster::regions::start(3), read("docs/administration/regions.md"));
    let ports = &cluster.nodes[0].ports;
    assert!(Shell::start(ports).run_all(commands(&page)) > 5);
    let mut session = crate::sql::statements::connect(&ports.postgres);
    sql_blocks(&page)
        .split_terminator(";\n")
        .for_each(|statement| session.batch_execute(statement).expect(statement));
}

#[test]
#[ignore = "ci"]
fn the_operations_page_works() {
    let mut cluster = Cluster::start(3, &["--partitions", "2"]);
    let third = cluster.nodes.iter().position(|node| node.view().answered_by.0 == 3).expect("n3");
    let other = (third + 1) % 3;
    let mut shell = Shell::start(&cluster.nodes[other].ports);
    let mut run = 0;
    for command in ["docs/administration/operations.md", "docs/administration/upgrading.md"]
        .iter()
        .flat_map(|page| commands(&read(page)))
    {
        if command.ends_with("remove n3") {
            cluster.nodes[third].kill9();
            // The removal is refused until the other nodes have detected the failure.
            eventually(&command, || shell.run(&format!("{command} --yes")));
        } else {
            run += shell.run_all([command.replace("finalize", "finalize --yes")]);
        }
    }
    assert!(run >= 6, "only {run} commands were found");
}

/// The page has three clusters: the source, a new one to restore into, and a standby.
#[test]
#[ignore = "ci"]
fn the_backup_runbook_works() {
    let [source, restored, standby] = [(); 3].map(|()| Cluster::single(&["--partitions", "2"]));
    let mut shell = Shell::start(&source.nodes[0].ports);
    let page = read("docs/administration/backup.md")
        .replace("/mnt/", &format!("{}/", shell.folder.path().display()))
        .replace("db1:7400", &source.nodes[0].ports.native)
        .replace("new1:7400", &restored.nodes[0].ports.native)
        .replace("standby1:7400", &standby.nodes[0].ports.native)
        .replace("--primary-tls-dir /etc/trandb/primary", "--plaintext")
        .replace("openssl rand -hex 32", "echo 0123456789abcdef0123456789abcdef");
    assert!(shell.run_all(commands(&page)) > 15);
    for expected in ["are intact", "before the mistake\n", "event: transaction", "written to the primary\n"] {
        assert!(shell.seen.contains(expected), "no command printed {expected:?}: {}", shell.seen);
    }
}

#[test]
#[ignore = "ci/drivers: needs psql and openssl"]
fn the_security_and_monitoring_pages_work() {
    let ports = Ports::free(1).remove(0);
    let mut shell = Shell::start(&ports);
    let port = |addr: &str| addr.rsplit(':').next().expect("a port").to_owned();
    let replacements = [
        ("db1,db2,db3", "localhost".to_owned()),
        ("db1:7402", format!("localhost:{}", port(&ports.http))),
        ("host=db1 port=7405", format!("host=localhost port={}", port(&ports.postgres))),
        ("db1", format!("localhost:{}", port(&ports.native))),
        // These would prompt.
        ("--user ada https", "--user ada:$(cat ada.password) https".to_owned()),
        ("psql ", "PGPASSWORD=$(cat ada.password) psql ".to_owned()),
        ("pkcs12", "pkcs12 -passout pass:secret".to_owned()),
    ];

    let mut node = None;
    for mut command in ["docs/administration/security.md", "docs/administration/monitoring.md"]
        .iter()
        .flat_map(|page| commands(&read(page)))
    {
        if command.starts_with("trandb-node --tls-dir certs ") {
            let certs = shell.folder.path().join("certs").display().to_string();
            let arguments = ["--tls-dir", &certs, "--advertise", "localhost"].map(str::to_owned);
            node = Some(Node::start(&shell.folder.path().join("node"), ports.clone(), &arguments));
            let health = format!("trandb --tls-dir certs --addr {} health", replacements[3].1);
            eventually("a node with TLS", || shell.run(&health));
        }
        for (written, ours) in &replacements {
            command = command.replace(written, ours);
        }
        shell.run_all([command]);
    }
    assert!(node.is_some(), "the page starts no node");

    // The request of the scrape configuration.
    let scrape = format!(
        "(cd certs/clients/prometheus && curl --cacert ca.pem --cert client.pem --key client.key \
         --user prometheus:$(cat ../../../prometheus.password) https://{}/metrics) | grep -c ^trandb_ready",
        replacements[1].1
    );
    let example = format!("{}/examples/tls {}", programs().display(), replacements[3].1);
    let as_user = |user: &str| format!("trandb --user {user} --password-file {user}.password");
    let denied = format!("{} keyspace drop orders --yes; test $? = 77", as_user("prometheus"));
    // Releasing a lock deletes its key.
    let release = format!("{} delete shop-7/lock --keyspace orders; test $? != 77", as_user("bob"));
    shell.run_all([scrape, denied, release, format!("TRANDB_TOKEN=$(trandb token create ada) {example}")]);
}

#[test]
#[ignore = "ci/drivers: needs psql and pg_dump"]
fn the_sql_page_works() {
    let page = read("docs/sql/README.md");
    let on_fresh_node = |commands: Vec<String>| {
        let cluster = Cluster::single(&["--partitions", "2"]);
        let mut shell = Shell::start(&cluster.nodes[0].ports);
        shell.run_all(["psql() { command psql -v ON_ERROR_STOP=1 \"$@\"; }".to_owned()]);
        shell.run_all(commands);
    };

    on_fresh_node(commands(&read("README.md")));

    // This file is a dump of a PostgreSQL database.
    let dumped = format!("cat {}/../tests/processes/drivers/dumped.sql", env!("CARGO_MANIFEST_DIR"));
    on_fresh_node(commands(
        &(page.clone() + &read("docs/sql/dumps.md")).replace("pg_dump --no-owner shop", &dumped),
    ));

    // The tutorial's tables are younger than ten minutes.
    let statements = sql_blocks(&page).replace("'-10 min'", "'-1 ms'");
    let psql = &commands(&page)[0];
    on_fresh_node(vec![format!("{psql} <<'SQL'\nCREATE TABLE jobs (id int PRIMARY KEY);\n{statements}SQL")]);

    let topics = std::fs::read_dir(repository().join("docs/sql")).expect("is there");
    let topics = topics
        .map(|entry| entry.expect("is listed").path())
        .filter(|path| path.extension() == Some("md".as_ref()) && !path.ends_with("README.md"))
        .chain(["memory.md", "upgrading.md"].map(|page| repository().join("docs/administration").join(page)));
    let examples = topics.map(|path| sql_blocks(&std::fs::read_to_string(path).expect("is text")));
    on_fresh_node(examples.map(|sql| format!("{psql} <<'SQL'\n{sql}SQL")).collect());
}

fn sql_blocks(page: &str) -> String {
    page.split("```sql\n").skip(1).filter_map(|rest| rest.split("```").next()).collect()
}

#[test]
#[ignore = "ci/drivers: needs the examples that `cargo test --workspace` builds"]
fn the_client_examples_work() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let ports = &cluster.nodes[0].ports;
    let examples = format!("{}/examples/", programs().display());
    let page = read("docs/clients/rust.md").replace("cargo run -p trandb-client --example ", &examples);
    let commands = commands(&page).into_iter().map(|command| format!("{command} {}", ports.native));
    assert!(Shell::start(ports).run_all(commands) >= 2);
}

fn programs() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_trandb")).parent().expect("a folder")
}

/// The commands in all `sh` blocks, without comments. A command may span several lines.
fn commands(text: &str) -> Vec<String> {
    let blocks = text.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    let mut commands = Vec::new();
    for block in blocks {
        let (mut command, mut quote, mut last) = (String::new(), None, '\n');
        let mut chars = block.chars();
        while let Some(c) = chars.next() {
            match quote {
                None if c == '#' && last.is_whitespace() => {
                    chars.by_ref().find(|&c| c == '\n');
                    commands.push(std::mem::take(&mut command));
                    last = '\n';
                    continue;
                }
                None if c == '\n' && last != '\\' => commands.push(std::mem::take(&mut command)),
                None if c == '\'' || c == '"' => quote = Some(c),
                Some(open) if c == open => quote = None,
                _ => {}
            }
            command.push(c);
            last = c;
        }
        assert_eq!(quote, None, "a quote is not closed: {block}");
    }
    commands
        .into_iter()
        .map(|command| command.trim().to_owned())
        .filter(|command| !command.is_empty())
        .collect()
}

/// A shell that keeps its variables from one command to the next.
struct Shell {
    process: Child,
    /// The working directory of the commands.
    folder: tempfile::TempDir,
    ports: Ports,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    /// The output of all commands so far.
    seen: String,
}

impl Shell {
    fn start(ports: &Ports) -> Self {
        let path = std::env::var("PATH").expect("is set");
        let folder = tempfile::tempdir().expect("a folder");
        let mut process = clean(Command::new("bash"))
            .process_group(0)
            .current_dir(folder.path())
            .env("PATH", format!("{}:{path}", programs().display()))
            .env("TRANDB_ADDR", &ports.native)
            .env("TRANDB_PG", &ports.postgres)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("there is a shell");
        let mut input = process.stdin.take().expect("is piped");
        // An HTTP error status also counts as a failure.
        writeln!(input, "exec 2>&1\ncurl() {{ command curl -sS --fail-with-body --max-time 60 \"$@\"; }}")
            .expect("is read");
        let output = BufReader::new(process.stdout.take().expect("is piped"));
        Self { process, folder, ports: ports.clone(), input, output, seen: String::new() }
    }

    /// Runs the commands against the shell's node, and returns how many it ran.
    fn run_all(&mut self, commands: impl IntoIterator<Item = String>) -> usize {
        let mut run = 0;
        for command in commands {
            if command == "trandb" || NOT_RUN.iter().any(|start| command.starts_with(start)) {
                continue;
            }
            let Ports { native, http, postgres, .. } = &self.ports;
            let command = command
                .replace("127.0.0.1:7402", http)
                .replace("127.0.0.1:7400", native)
                .replace("127.0.0.1 -p 7405", &postgres.replace(':', " -p "));
            println!("$ {command}");
            self.run(&command).unwrap_or_else(|why| panic!("{command}\n{why}"));
            run += 1;
        }
        run
    }

    fn run(&mut self, command: &str) -> Result<(), String> {
        let mut command = command.to_owned();
        for name in ["id", "version"] {
            let placeholder = format!("<{name}>");
            if command.contains(&placeholder) {
                let value = self
                    .last(name)
                    .ok_or_else(|| format!("nothing before it has shown its {placeholder}"))?;
                command = command.replace(&placeholder, &value);
            }
        }
        writeln!(self.input, "{{ {command}\n}} </dev/null; ended=$?; echo; echo \"{END}$ended\"")
            .expect("is read");
        let mut printed = String::new();
        let ended = loop {
            let mut line = String::new();
            if self.output.read_line(&mut line).expect("is text") == 0 {
                return Err(format!("the shell has ended: {printed}"));
            }
            match line.strip_prefix(END) {
                None => printed.push_str(&line),
                Some(code) => break code.trim().to_owned(),
            }
        };
        self.seen.push_str(&printed);
        match ended.as_str() {
            "0" => Ok(()),
            code => Err(format!("exit code {code}: {printed}")),
        }
    }

    /// The last value that was printed for a JSON field of this name.
    fn last(&self, name: &str) -> Option<String> {
        let (_, value) = self.seen.rsplit_once(&format!("\"{name}\":"))?;
        Some(
            value
                .trim_start()
                .trim_start_matches('"')
                .chars()
                .take_while(|c| !"\",}\n".contains(*c))
                .collect(),
        )
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        // This includes its background jobs. They may all have exited.
        let _ = kill_process_group(Pid::from_child(&self.process), Signal::KILL);
        let _ = self.process.wait();
    }
}
