//! Validates requests and converts their values to text. That happens before any wait, because decoded values take many times their size.

use super::values::{literal, type_of};
use crate::grpc::convert::missing_kind;
use trandb_cluster::Error;
use trandb_proto::session_request::{BulkInsert, Kind, Open};
use trandb_proto::{SessionRequest, Value};
use trandb_sql::types::Type;
use trandb_sql_service::from_sql;

/// A statement with more is refused as `too_large`.
const PARAMETERS_MAX: usize = i16::MAX as usize;

pub(super) enum Command {
    Open(Open),
    Prepare(String),
    Execute(String, Vec<Argument>),
    Load(Load),
}

pub(super) struct Argument {
    pub(super) ty: Option<Type>,
    pub(super) text: Option<String>,
}

/// One request of a bulk insert.
pub(super) struct Load {
    /// The `COPY` statement, if the request names a table.
    pub(super) statement: Option<String>,
    pub(super) data: Vec<u8>,
    pub(super) has_more: bool,
}

impl Command {
    pub(super) fn parse(request: SessionRequest) -> Result<Self, Error> {
        let parameter =
            |value: Value| Ok(Argument { ty: type_of(&value), text: literal(value).map_err(from_sql)? });
        Ok(match request.kind.ok_or_else(|| missing_kind("request"))? {
            Kind::Open(open) => Self::Open(open),
            Kind::Prepare(prepare) => Self::Prepare(prepare.sql),
            Kind::Execute(execute) if execute.parameters.len() > PARAMETERS_MAX => {
                return Err(Error::too_large(format!("a statement has at most {PARAMETERS_MAX} parameters")));
            }
            Kind::Execute(execute) => Self::Execute(
                execute.sql,
                execute.parameters.into_iter().map(parameter).collect::<Result<_, Error>>()?,
            ),
            Kind::BulkInsert(insert) => Self::Load(load(insert)?),
        })
    }
}

fn load(insert: BulkInsert) -> Result<Load, Error> {
    let BulkInsert { table, schema, columns, rows, more, copy_text } = insert;
    let quote = |name: &String| format!("\"{}\"", name.replace('"', "\"\""));
    let schema = if schema.is_empty() { schema } else { quote(&schema) + "." };
    let columns = if columns.is_empty() {
        String::new()
    } else {
        format!(" ({})", columns.iter().map(quote).collect::<Vec<_>>().join(", "))
    };
    let has_names = [&table, &schema, &columns].iter().any(|name| !name.is_empty());
    let statement = has_names.then(|| format!("COPY {schema}{}{columns} FROM STDIN", quote(&table)));

    let mut data = Vec::new();
    for row in rows {
        if row.values.is_empty() {
            return Err(Error::invalid("a row has no values"));
        }
        for value in row.values {
            write_cell(literal(value).map_err(from_sql)?, &mut data);
            data.push(b'\t');
        }
        data.pop();
        data.push(b'\n');
    }

    if copy_text.last().is_some_and(|last| *last != b'\n') {
        return Err(Error::invalid("copy_text must end with a newline"));
    }
    // COPY would ignore all rows after this marker.
    if copy_text.split(|byte| *byte == b'\n').any(|line| line.trim_ascii_end() == b"\\.") {
        return Err(Error::invalid("copy_text must not contain the end-of-data marker"));
    }
    data.extend_from_slice(&copy_text);
    Ok(Load { statement, data, has_more: more })
}

fn write_cell(text: Option<String>, data: &mut Vec<u8>) {
    let Some(text) = text else { return data.extend(b"\\N") };
    for byte in text.bytes() {
        match byte {
            b'\\' => data.extend(b"\\\\"),
            b'\t' => data.extend(b"\\t"),
            b'\n' => data.extend(b"\\n"),
            b'\r' => data.extend(b"\\r"),
            byte => data.push(byte),
        }
    }
}
