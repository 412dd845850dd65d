//! The README and what it leads to: every command that they show works, in the order in which they stand, on a fresh node.
//!
//! Commands are typed into one shell, as a reader does. What stands for something that the reader has just seen, `<id>` or
//! `<version>`, is replaced by it.

use crate::harness::{Cluster, clean};
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

/// In the order in which a reader meets them.
const TEXTS: [&str; 6] = [
    "README.md",
    "docs/command-line.md",
    "docs/import-export.md",
    "docs/keyspaces.md",
    "docs/transactions.md",
    "docs/testing.md",
];

/// What a test does not run again: building, and nodes that stay until they are stopped.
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

/// Says that a command has ended, and how.
const END: &str = "-- ended with ";

#[test]
fn every_command_of_the_docs_works_in_order() {
    let cluster = Cluster::start(1, &["--partitions", "4"]);
    let ports = &cluster.nodes[0].ports;
    let mut shell = Shell::start(&ports.native);
    let mut run = 0;
    for text in TEXTS {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(text);
        let text = std::fs::read_to_string(&path).expect("is there");
        for command in commands(&text) {
            if command == "trandb" || NOT_RUN.iter().any(|start| command.starts_with(start)) {
                continue;
            }
            let command =
                command.replace("127.0.0.1:7402", &ports.http).replace("127.0.0.1:7400", &ports.native);
            println!("$ {command}");
            shell.run(&command).unwrap_or_else(|why| panic!("{}: {command}\n{why}", path.display()));
            run += 1;
        }
    }
    assert!(run > 15, "only {run} commands were found");
}

/// The commands of all blocks of shell, without comments; one may go over several lines.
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
    /// Where commands leave their files.
    _folder: tempfile::TempDir,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    /// What the commands have printed so far.
    seen: String,
}

impl Shell {
    fn start(native: &str) -> Self {
        let programs = Path::new(env!("CARGO_BIN_EXE_trandb")).parent().expect("a folder").to_owned();
        let path = std::env::var("PATH").expect("is set");
        let folder = tempfile::tempdir().expect("a folder");
        let mut process = clean(Command::new("bash"))
            .current_dir(folder.path())
            .env("PATH", format!("{}:{path}", programs.display()))
            .env("TRANDB_ADDR", native)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("there is a shell");
        let mut input = process.stdin.take().expect("is piped");
        // An answer that refuses is a failure, too.
        writeln!(input, "exec 2>&1\ncurl() {{ command curl -sS --fail-with-body --max-time 60 \"$@\"; }}")
            .expect("is read");
        let output = BufReader::new(process.stdout.take().expect("is piped"));
        Self { process, _folder: folder, input, output, seen: String::new() }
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

    /// The last value that was shown under that name in an answer.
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
        // It may have ended by itself.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
