//! Golden plans: one script for each rule of the optimizer, on the tables of `shop.sql`. `UPDATE_GOLDENFILES=1` rewrites them.
//!
//! A query prints its plan, and is checked to return the same rows without the rule. One that begins with `unchanged:` must have
//! the same plan without the rule, and any other a different one. `show:` prints the result of a statement, without its times.

use super::harness::{run, shared, shown, statements};
use goldenscript::{Command, Context};
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use trandb_sql::session::Session;

struct Runner<'a> {
    session: &'a mut Session,
    rule: &'a str,
}

impl Runner<'_> {
    /// The plan and the sorted rows of a statement, which is rolled back.
    fn observe(&mut self, statement: &str, disabled: &str) -> Result<(String, Vec<String>), Box<dyn Error>> {
        run(self.session, "BEGIN")?;
        run(self.session, &format!("SET LOCAL trandb.disabled_rules = '{disabled}'"))?;
        let plan = shown(self.session, &format!("EXPLAIN {statement}"));
        let mut rows: Vec<String> = shown(self.session, statement).lines().map(str::to_owned).collect();
        rows.sort();
        run(self.session, "ROLLBACK")?;
        if rows.iter().any(|row| row.starts_with("ERROR")) {
            return Err(format!("{rows:?}").into());
        }
        Ok((plan, rows))
    }
}

impl goldenscript::Runner for Runner<'_> {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        if let Some(statement) = command.name.strip_prefix("show:") {
            let without_time = |line: &str| {
                let words = line.split(' ').filter(|word| !word.starts_with("time="));
                words.collect::<Vec<_>>().join(" ") + "\n"
            };
            let output = shown(self.session, statement);
            return Ok(output
                .lines()
                .filter(|line| !line.starts_with("Execution"))
                .map(without_time)
                .collect());
        }
        let unchanged = command.name.strip_prefix("unchanged:");
        let statement = unchanged.unwrap_or(&command.name);
        let (plan, rows) = self.observe(statement, "")?;
        let (plan_without, rows_without) = self.observe(statement, self.rule)?;
        if rows != rows_without {
            return Err(format!("returns {rows:?}, and without the rule {rows_without:?}").into());
        }
        if (plan == plan_without) != unchanged.is_some() {
            return Err(format!("has the plan\n{plan}and without the rule\n{plan_without}").into());
        }
        let lines = plan.lines().filter(|line| !line.contains("Partitions:"));
        Ok(lines.map(|line| format!("{line}\n")).collect())
    }
}

fn files_in(folder: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)).expect("is there");
    let mut files: Vec<_> = entries.map(|entry| entry.expect("is readable").path()).collect();
    files.retain(|file| !file.ends_with("mod.rs"));
    files.sort();
    files
}

#[test]
fn every_rule_has_golden_plans() {
    let name = |file: &PathBuf| file.file_stem().expect("has a name").to_string_lossy().into_owned();
    let scripts = files_in("tests/plans/scripts");
    let rules: Vec<String> = files_in("planner/src/optimize/rules").iter().map(name).collect();
    assert_eq!(scripts.iter().map(name).collect::<Vec<_>>(), rules);

    let mut session = Session::new(Arc::new(shared(64 << 20)), "trandb", 1);
    for statement in statements(include_str!("../plans/shop.sql")) {
        run(&mut session, &statement).expect(&statement);
    }
    let failed = |(script, rule): (&PathBuf, &String)| {
        goldenscript::run(&mut Runner { session: &mut session, rule }, script)
            .err()
            .map(|error| format!("{rule}: {error}"))
    };
    let failures: Vec<String> = scripts.iter().zip(&rules).filter_map(failed).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
