use super::{Channel, Duplex, refusal, run};
use crate::backups::single_node;
use trandb_proto::session_request::{BulkInsert, Execute, Kind as Request, Open};
use trandb_proto::session_response::Kind as Reply;
use trandb_proto::sql_service_client::SqlServiceClient;
use trandb_proto::value::Kind::{self, *};
use trandb_proto::{Row, SessionRequest, SessionResponse, TransactionStatus, Value};

pub(super) type Session = Duplex<SessionRequest, SessionResponse>;

pub(super) async fn session(channel: &Channel) -> Session {
    Duplex::open(async |requests| SqlServiceClient::new(channel.clone()).session(requests).await).await
}

pub(super) fn execute(sql: &str, parameters: Vec<Value>) -> SessionRequest {
    SessionRequest { kind: Some(Request::Execute(Execute { sql: sql.into(), parameters })) }
}

pub(super) fn value(kind: Kind) -> Value {
    Value { kind: Some(kind), ..Value::default() }
}

impl Session {
    /// All rows, or the SQLSTATE.
    pub(super) async fn rows(&mut self, request: SessionRequest) -> Result<Vec<Row>, String> {
        let (mut response, mut rows) = (self.ask(request).await.expect("responds"), Vec::new());
        loop {
            match response.kind.expect("has a kind") {
                Reply::Rows(part) => rows.extend(part.rows),
                Reply::Done(done) => return Ok([rows, done.rows].concat()),
                Reply::Error(error) => return Err(error.sqlstate),
            }
            response = self.1.message().await.expect("continues").expect("a response");
        }
    }

    /// The first value if it is text, or the SQLSTATE.
    pub(super) async fn text(&mut self, sql: &str) -> String {
        match self.rows(execute(sql, Vec::new())).await.map(|rows| rows.first()?.values[0].kind.clone()) {
            Ok(Some(TextValue(text))) | Err(text) => text,
            Ok(_) => String::new(),
        }
    }

    pub(super) async fn load(&mut self, table: &str, rows: Vec<Row>, more: bool) -> Result<(), String> {
        let insert = BulkInsert { table: table.into(), rows, more, ..BulkInsert::default() };
        self.rows(SessionRequest { kind: Some(Request::BulkInsert(insert)) }).await.map(drop)
    }
}

#[test]
fn values_arrive_exactly_whatever_the_settings() {
    let array = |values: Vec<Value>| ArrayValue(Row { values });
    let awkward = || TextValue("\\.\n\\N\t\r\"{é},' ".into());
    let cases = [
        ("bool", BoolValue(true)),
        ("int8", IntValue(i64::MIN)),
        ("float8", FloatValue(0.1 + 0.2)),
        ("float8", FloatValue(f64::NEG_INFINITY)),
        ("text", awkward()),
        ("text", TextValue(String::new())),
        ("bytea", BytesValue((0..=255).collect())),
        ("numeric", DecimalValue("-123456789012345678901234567890.01000".into())),
        ("timestamptz", TimestampValue(-1)),
        ("timestamptz", TimestampValue(-70_000_000_000_000_001)),
        ("timestamptz", TextValue("-infinity".into())),
        ("timestamp", LocalTimestampValue(1_711_852_200_000_001)),
        ("date", DateValue(33)),
        ("date", TextValue("infinity".into())),
        ("jsonb", TextValue("{\"a\": 1}".into())),
        ("text[]", array(vec![value(awkward()), Value::default(), value(TextValue("NULL".into()))])),
        ("int8[]", array(vec![value(array(vec![value(IntValue(1)), value(IntValue(2))])); 3])),
    ];
    let cluster = single_node();
    run(async {
        let mut session = session(&Channel::to(&cluster.nodes[0]).await).await;
        for setting in ["TimeZone = 'Europe/Berlin'", "DateStyle = 'ISO, DMY'", "extra_float_digits = 0"] {
            assert_eq!(session.text(&format!("SET {setting}")).await, "");
        }
        let columns: Vec<_> = cases.iter().enumerate().map(|(at, (ty, _))| format!("c{at} {ty}")).collect();
        let list = (1..=cases.len()).map(|at| format!("${at}")).collect::<Vec<_>>().join(", ");
        assert_eq!(session.text(&format!("CREATE TABLE \"a\"\"B\" ({})", columns.join(", "))).await, "");

        let row = Row { values: cases.into_iter().map(|(_, kind)| value(kind)).collect() };
        assert_eq!(
            session.rows(execute(&format!("SELECT {list}"), row.values.clone())).await,
            Ok(vec![row.clone()])
        );
        session
            .rows(execute(&format!("INSERT INTO \"a\"\"B\" VALUES ({list})"), row.values.clone()))
            .await
            .unwrap();
        session.load("a\"B", vec![row.clone()], false).await.unwrap();
        assert_eq!(session.rows(execute("SELECT * FROM \"a\"\"B\"", Vec::new())).await, Ok(vec![row; 2]));
    });
}

#[test]
fn sessions_stream_rows_undo_failed_loads_and_report_their_state() {
    let cluster = single_node();
    run(async {
        let channel = Channel::to(&cluster.nodes[0]).await;
        let (mut first, mut second) = (session(&channel).await, session(&channel).await);
        let numbers = |range: std::ops::Range<i64>| {
            range.map(|n| Row { values: vec![value(IntValue(n))] }).collect::<Vec<_>>()
        };
        assert!(
            first.rows(execute("SELECT generate_series(0, 29999)", Vec::new())).await
                == Ok(numbers(0..30_000))
        );

        first.text("CREATE TABLE t (id int PRIMARY KEY)").await;
        assert_eq!(first.load("missing", numbers(0..3), true).await.unwrap_err(), "42P01");
        first.load("t", numbers(0..3000), true).await.unwrap();
        assert_eq!(first.load("", numbers(2999..3001), false).await.unwrap_err(), "23505");
        for (sql, expected) in [
            ("COPY t FROM STDIN", "0A000"),
            ("LISTEN c", "0A000"),
            ("SELECT $1", "08P01"),
            ("CREATE SEQUENCE s", ""),
            ("SELECT nextval('s')::text", "1"),
            ("SELECT lastval()", "55000"),
            ("SELEC", "42601"),
            ("SELECT count(*)::text FROM t", "0"),
        ] {
            assert_eq!(first.text(sql).await, expected, "{sql}");
        }

        for (sql, status, has_state) in [
            ("BEGIN", TransactionStatus::Open, false),
            ("SELECT 1 / 0", TransactionStatus::Failed, false),
            ("ROLLBACK", TransactionStatus::Idle, false),
            ("SELECT set_config('a.b', 'c', false)", TransactionStatus::Idle, true),
            ("DISCARD ALL", TransactionStatus::Idle, false),
            ("SELECT pg_advisory_lock(1)", TransactionStatus::Idle, true),
        ] {
            let response = first.ask(execute(sql, Vec::new())).await.unwrap();
            assert_eq!((response.status(), response.has_session_state), (status, has_state), "{sql}");
        }
        let pid = first.text("SELECT pg_backend_pid()::text").await;
        assert_eq!(second.text(&format!("SELECT pg_terminate_backend({pid})::text")).await, "true");
        assert_eq!(refusal(first.1.message().await), "unavailable");

        // A call's deadline ends its statement and releases its locks.
        let mut brief = session(&channel.with("grpc-timeout", "1S")).await;
        assert!(brief.ask(execute("SELECT pg_advisory_lock(1), pg_sleep(600)", Vec::new())).await.is_err());
        assert_eq!(second.text("SELECT 'locked', pg_advisory_lock(1)").await, "locked");

        let open = Request::Open(Open { database: "missing".into(), ..Open::default() });
        assert_eq!(
            refusal(session(&channel).await.ask(SessionRequest { kind: Some(open) }).await),
            "not_found"
        );
    });
}

#[test]
#[ignore = "ci"]
fn shutdown_waits_for_the_transaction_of_a_session() {
    let mut cluster = single_node();
    run(async {
        let channel = Channel::to(&cluster.nodes[0]).await;
        let (mut idle, mut open) = (session(&channel).await, session(&channel).await);
        assert_eq!(idle.text("CREATE TABLE t (a int)").await, "");
        assert_eq!(open.text("BEGIN").await, "");

        cluster.nodes[0].sigterm();
        assert_eq!(refusal(idle.1.message().await), "unavailable");
        assert_eq!(open.text("INSERT INTO t VALUES (1) RETURNING 'stored'").await, "stored");
        assert_eq!(open.text("COMMIT").await, "");
        assert_eq!(refusal(open.1.message().await), "unavailable");
    });
    assert_eq!(cluster.nodes[0].wait_exit(), Some(0));
}
