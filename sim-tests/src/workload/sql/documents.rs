//! Documents with a GIN index, a row security policy, and a trigger that copies them to a second table. Audits compare each with a plain
//! scan. Their bodies are stored out of line.

use super::session::{Failure, Session};
use super::{Board, tolerate};
use crate::settings::pick;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::Cell;
use std::time::Duration;
use tokio::time::sleep;
use tokio_postgres::error::SqlState;

const DOCUMENTS: i64 = 8;
const TAGS: i64 = 3;

/// Can be repeated.
const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS documents (id int PRIMARY KEY, tenant int, tags int[], body text DEFAULT 'z')
        WITH (toast_tuple_target = 128);
    CREATE INDEX IF NOT EXISTS documents_tags ON documents USING gin (tags);
    CREATE TABLE IF NOT EXISTS copies (id int PRIMARY KEY, tenant int, tags int[], body text) WITH (toast_tuple_target = 128);
    CREATE OR REPLACE FUNCTION copy_document() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$
    BEGIN
        IF TG_OP = 'DELETE' THEN
            DELETE FROM copies WHERE id = OLD.id;
        ELSE
            INSERT INTO copies VALUES (NEW.id, NEW.tenant, NEW.tags, NEW.body);
        END IF;
        RETURN NULL;
    EXCEPTION WHEN unique_violation THEN
        UPDATE copies SET tenant = NEW.tenant, tags = NEW.tags WHERE id = NEW.id;
        UPDATE copies SET body = NEW.body WHERE id = NEW.id AND NEW.body <> OLD.body;
        RETURN NULL;
    END $$;
    CREATE OR REPLACE TRIGGER copy_document AFTER INSERT OR UPDATE OR DELETE ON documents FOR EACH ROW EXECUTE FUNCTION copy_document();
    ALTER TABLE documents ENABLE ROW LEVEL SECURITY;
    DROP POLICY IF EXISTS own ON documents;
    CREATE POLICY own ON documents USING (tenant = 1);
    GRANT ALL ON documents TO tenant";

pub(super) async fn create(session: &mut Session) -> Result<(), Failure> {
    match session.query("CREATE ROLE tenant").await {
        Err(failure) if failure.state != Some(SqlState::DUPLICATE_OBJECT) => Err(failure),
        _ => session.query(SCHEMA).await.map(drop),
    }
}

/// A violation, if the statements could be run.
type Verdict = Result<Result<(), String>, Failure>;

pub(super) async fn run(
    board: &Board,
    is_ready: &Cell<bool>,
    mut session: Session,
    seed: u64,
) -> turmoil::Result {
    let mut random = StdRng::seed_from_u64(seed);
    while board.should_continue(&mut random).await {
        sleep(Duration::from_millis(random.random_range(0..400))).await;
        let verdict = match random.random_range(0..16) {
            _ if !is_ready.get() => continue,
            0 => exclude_writers(&mut session).await,
            1..4 => audit(&mut session).await,
            _ => session.query(&change(&mut random)).await.map(|_| Ok(())),
        };
        match verdict {
            Ok(verdict) => verdict?,
            Err(failure) => tolerate(Err(failure)).await?,
        }
    }
    if is_ready.get() {
        let audited = board.eventually(async || audit(&mut session).await).await;
        audited.map_err(|failure| format!("sql: the last audit of documents cannot be run: {failure}"))??;
    }
    Ok(())
}

fn change(random: &mut StdRng) -> String {
    let [id, tenant, first, second] = [DOCUMENTS, 2, TAGS, TAGS].map(|limit| random.random_range(0..limit));
    let statement = match random.random_range(0..12) {
        0 => {
            return "CREATE INDEX IF NOT EXISTS documents_first_tag ON documents USING gin ((tags[1:1]))"
                .to_owned();
        }
        1..3 => format!("DELETE FROM documents WHERE id = {id}"),
        3..6 => format!(
            "SET LOCAL ROLE tenant; UPDATE documents SET tags = ARRAY[{second}, tags[1]] WHERE tags @> ARRAY[{first}]"
        ),
        _ => format!(
            "INSERT INTO documents VALUES ({id}, {tenant}, ARRAY[{first}, {second}], repeat('{first}', 100 * (1 + {second}))) \
             ON CONFLICT (id) DO UPDATE SET tenant = excluded.tenant, tags = excluded.tags, body = excluded.body"
        ),
    };
    format!(
        "BEGIN ISOLATION LEVEL {}; {statement}; COMMIT",
        pick(random, &["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
    )
}

async fn rows(session: &mut Session, source: &str) -> Result<Vec<[i64; 4]>, Failure> {
    let mut rows = session.integers(&format!("SELECT id, tenant, tags[1], tags[2] FROM {source}")).await?;
    rows.sort_unstable();
    Ok(rows)
}

async fn bodies(session: &mut Session, table: &str) -> Result<Vec<[i64; 4]>, Failure> {
    session.integers(&format!("SELECT id, tenant, length(body), ascii(body) FROM {table} ORDER BY id")).await
}

async fn audit(session: &mut Session) -> Verdict {
    session.query("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").await?;
    let all = rows(session, "documents").await?;
    let only = |keep: &dyn Fn(&[i64; 4]) -> bool| all.iter().copied().filter(keep).collect::<Vec<_>>();

    let mut checks = vec![("trigger", rows(session, "copies").await?, all.clone())];
    checks.push((
        "copy of large values",
        bodies(session, "copies").await?,
        bodies(session, "documents").await?,
    ));
    for tag in 0..TAGS {
        checks.push((
            "GIN index",
            rows(session, &format!("documents WHERE tags @> ARRAY[{tag}]")).await?,
            only(&|row| row[2..].contains(&tag)),
        ));
        checks.push((
            "GIN index built online",
            rows(session, &format!("documents WHERE tags[1:1] @> ARRAY[{tag}]")).await?,
            only(&|row| row[2] == tag),
        ));
    }
    session.query("SET LOCAL ROLE tenant").await?;
    checks.push(("policy", rows(session, "documents").await?, only(&|row| row[1] == 1)));
    session.query("COMMIT").await?;

    tracing::debug!("an audit of SQL documents is complete");
    Ok(match checks.into_iter().find(|(_, found, expected)| found != expected) {
        Some((what, found, expected)) => {
            Err(format!("sql: the {what} yields {found:?} instead of {expected:?}"))
        }
        None => Ok(()),
    })
}

/// A transaction that has locked the table, and commits a write, must have seen no concurrent change.
async fn exclude_writers(session: &mut Session) -> Verdict {
    session.query("BEGIN; LOCK TABLE documents IN EXCLUSIVE MODE").await?;
    let before = rows(session, "documents").await?;
    sleep(Duration::from_millis(400)).await;
    let after = rows(session, "documents").await?;
    session
        .query(
            "INSERT INTO documents VALUES (0, 0, '{0,0}') ON CONFLICT (id) DO UPDATE SET tenant = 0; COMMIT",
        )
        .await?;
    Ok(if before == after {
        Ok(())
    } else {
        Err(format!("sql: a locked table changed from {before:?} to {after:?}"))
    })
}
