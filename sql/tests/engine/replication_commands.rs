//! The parser of replication commands.

use trandb_sql::decoding::{Command, SnapshotAction};

const CREATE: &str =
    r#"create_replication_slot "a""b" TEMPORARY LOGICAL PgOutput (SNAPSHOT 'use', TWO_PHASE false);"#;
const START: &str = r#"START_REPLICATION SLOT é LOGICAL 1/A ("proto_version" '1', binary, names '"it''s"')"#;

#[test]
fn parses_commands_and_leaves_sql_alone() {
    let (name, plugin) = ("a\"b".to_owned(), "pgoutput".to_owned());
    let create = Command::CreateSlot { name, is_temporary: true, plugin, snapshot: SnapshotAction::Use };
    assert_eq!(Command::parse(CREATE), Ok(Some(create)));

    let options = [("proto_version", Some("1")), ("binary", None), ("names", Some("\"it's\""))];
    let options = options.map(|(name, value)| (name.to_owned(), value.map(str::to_owned))).to_vec();
    assert_eq!(
        Command::parse(START),
        Ok(Some(Command::Start { slot: "é".to_owned(), lsn: 0x1_0000_000A, options }))
    );
    assert_eq!(Command::parse("SELECT 'IDENTIFY_SYSTEM"), Ok(None));
}

#[test]
fn every_splice_of_two_commands_is_parsed_or_refused() {
    let mut refused = 0;
    for (first, second) in [(CREATE, CREATE), (CREATE, START), (START, CREATE), (START, START)] {
        for (end, _) in first.char_indices() {
            for (start, _) in second.char_indices() {
                let text = [&first[..end], &second[start..]].concat();
                if let Err(error) = Command::parse(&text) {
                    assert!(matches!(error.state(), "42601" | "0A000"), "{text}: {error}");
                    refused += 1;
                }
            }
        }
    }
    assert!(refused > 10_000, "{refused}");
}
