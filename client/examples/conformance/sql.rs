//! Runs the SQL requests of the SDKs' conformance suite with the Rust client, and converts values to and from the suite's JSON.

use crate::json::{Outcome, end_closure, from_hex, hex, list, number, text};
use bytes::{Buf, BufMut, BytesMut};
use serde_json::{Value, json};
use trandb_client::Client;
use trandb_client::sql::types::{FromSql, IsNull, ToSql, Type, to_sql_checked};
use trandb_client::sql::{Row, Rows, Session};

/// From 1970 to 2000, PostgreSQL's epoch.
const EPOCH_MICROS: i64 = 946_684_800_000_000;

type Converted<T> = Result<T, Box<dyn std::error::Error + Sync + Send>>;

pub(crate) async fn run(client: &Client, request: &Value) -> Outcome {
    match text(&request["op"]) {
        "execute" => {
            Ok(result(client.execute(text(&request["sql"]), &borrow(&cells(&request["params"]))).await?))
        }
        "prepare" => Ok(result(
            client.prepare(text(&request["sql"])).await?.execute(&borrow(&cells(&request["params"]))).await?,
        )),
        "bulk_insert" => {
            let columns: Vec<_> = list(&request["columns"]).map(text).collect();
            Ok(client
                .bulk_insert(text(&request["table"]), &columns, list(&request["rows"]).map(cells))
                .await?
                .into())
        }
        "session" => statements(client.session().await?, request).await,
        _ => {
            client
                .sql_transact(|txn| async { end_closure(request, statements(txn, request).await?).await })
                .await
        }
    }
}

async fn statements(session: Session, request: &Value) -> Outcome {
    let mut results = Vec::new();
    for statement in list(&request["statements"]) {
        results.push(
            match session.execute(text(&statement["sql"]), &borrow(&cells(&statement["params"]))).await {
                Err(_) if statement["ignore_error"] == true => Value::Null,
                rows => result(rows?),
            },
        );
    }
    Ok(results.into())
}

fn result(rows: Rows) -> Value {
    let row = |row: &Row| {
        (0..row.len()).map(|at| row.get::<_, Option<Cell>>(at).map(|cell| cell.0)).collect::<Value>()
    };
    json!({ "rows": rows.rows.iter().map(row).collect::<Value>(), "count": rows.count })
}

/// A value in the driver's notation.
#[derive(Debug)]
struct Cell(Value);

fn cells(values: &Value) -> Vec<Cell> {
    list(values).cloned().map(Cell).collect()
}

fn borrow(cells: &[Cell]) -> Vec<&(dyn ToSql + Sync)> {
    cells.iter().map(|cell| cell as _).collect()
}

impl ToSql for Cell {
    fn to_sql(&self, ty: &Type, out: &mut BytesMut) -> Converted<IsNull> {
        let value = &self.0[1];
        match *ty {
            _ if value.is_null() => Ok(IsNull::Yes),
            Type::BOOL => (value == "true").to_sql(ty, out),
            Type::INT4 => text(value).parse::<i32>()?.to_sql(ty, out),
            Type::INT8 => text(value).parse::<i64>()?.to_sql(ty, out),
            Type::FLOAT8 | Type::BYTEA => from_hex(value).to_sql(ty, out),
            Type::TIMESTAMPTZ => (number::<i64>(value) - EPOCH_MICROS).to_sql(ty, out),
            Type::NUMERIC => encode_numeric(text(value), out),
            _ => text(value).to_sql_checked(ty, out),
        }
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}

impl FromSql<'_> for Cell {
    fn from_sql(ty: &Type, raw: &[u8]) -> Converted<Self> {
        Ok(Self(json!(match *ty {
            Type::BOOL => ("bool", bool::from_sql(ty, raw)?.to_string()),
            Type::INT4 => ("int8", i32::from_sql(ty, raw)?.to_string()),
            Type::INT8 => ("int8", i64::from_sql(ty, raw)?.to_string()),
            Type::FLOAT8 | Type::BYTEA => (ty.name(), hex(raw)),
            Type::TIMESTAMPTZ => ("timestamptz", (i64::from_sql(ty, raw)? + EPOCH_MICROS).to_string()),
            Type::NUMERIC => ("numeric", decode_numeric(raw)),
            _ => ("text", String::from_sql(ty, raw)?),
        })))
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

/// Writes the count, weight, sign and scale, and then groups of four digits.
fn encode_numeric(text: &str, out: &mut BytesMut) -> Converted<IsNull> {
    let digits = text.trim_start_matches('-');
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let [left, right] = [whole, fraction].map(|part| part.len().next_multiple_of(4));
    for field in [(left + right) / 4, left / 4 - 1, if digits == text { 0 } else { 0x4000 }, fraction.len()] {
        out.put_u16(field.try_into()?);
    }
    for group in format!("{whole:0>left$}{fraction:0<right$}").as_bytes().chunks(4) {
        out.put_u16(str::from_utf8(group)?.parse()?);
    }
    Ok(IsNull::No)
}

fn decode_numeric(mut raw: &[u8]) -> String {
    let [count, weight, sign, scale] = [(); 4].map(|()| raw.get_i16());
    let groups: Vec<i16> = (0..count).map(|_| raw.get_i16()).collect();
    let group =
        |at: i16| format!("{:04}", usize::try_from(at).ok().and_then(|at| groups.get(at)).unwrap_or(&0));
    let whole: String = (0..=weight).map(group).collect();
    let fraction: String = (weight + 1..=weight + 1 + scale / 4).map(group).collect();
    let text = format!(
        "{}{:0>1}.{}",
        if sign == 0 { "" } else { "-" },
        whole.trim_start_matches('0'),
        &fraction[..scale as usize]
    );
    text.trim_end_matches('.').to_owned()
}
