//! Validates requests and converts their values to text. That happens before any wait, because decoded values take many times their size.

use super::arguments::{Argument, depends_on_type, literal, reinterprets};
use crate::grpc::convert::missing_kind;
use prost::Message;
use trandb_cluster::Error;
use trandb_proto::session_request::{BulkInsert, Kind, Open};
use trandb_proto::{Row, SessionRequest};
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

/// One request of a bulk insert.
pub(super) struct Load {
    /// The `COPY` statement, if the request names a table.
    pub(super) statement: Option<String>,
    data: Vec<u8>,
    /// The encoded request, if the text of a value depends on its column's type.
    original: Option<Vec<u8>>,
    pub(super) has_more: bool,
}

impl Command {
    pub(super) fn parse(request: SessionRequest) -> Result<Self, Error> {
        Ok(match request.kind.ok_or_else(|| missing_kind("request"))? {
            Kind::Open(open) => Self::Open(open),
            Kind::Prepare(prepare) => Self::Prepare(prepare.sql),
            Kind::Execute(execute) if execute.parameters.len() > PARAMETERS_MAX => {
                return Err(Error::too_large(format!("a statement has at most {PARAMETERS_MAX} parameters")));
            }
            Kind::Execute(execute) => Self::Execute(
                execute.sql,
                execute
                    .parameters
                    .into_iter()
                    .map(Argument::new)
                    .collect::<Result<_, _>>()
                    .map_err(from_sql)?,
            ),
            Kind::BulkInsert(insert) => Self::Load(load(insert)?),
        })
    }
}

impl Load {
    /// The rows in the text format of `COPY`, for columns of these types.
    pub(super) fn into_data(self, types: &[Type]) -> Vec<u8> {
        let Some(original) = self.original.filter(|_| types.iter().copied().any(reinterprets)) else {
            return self.data;
        };
        let insert = BulkInsert::decode(&original[..]).expect("it was encoded here");
        copy_data(insert.rows, &insert.copy_text, types).expect("its values were converted before")
    }
}

fn load(insert: BulkInsert) -> Result<Load, Error> {
    let original =
        insert.rows.iter().flat_map(|row| &row.values).any(depends_on_type).then(|| insert.encode_to_vec());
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
    Ok(Load { statement, data: copy_data(rows, &copy_text, &[])?, original, has_more: more })
}

fn copy_data(rows: Vec<Row>, copy_text: &[u8], types: &[Type]) -> Result<Vec<u8>, Error> {
    let mut data = Vec::new();
    for row in rows {
        if row.values.is_empty() {
            return Err(Error::invalid("a row has no values"));
        }
        for (at, value) in row.values.into_iter().enumerate() {
            let ty = types.get(at).copied().unwrap_or(Type::Unknown);
            write_cell(literal(value, ty).map_err(from_sql)?, &mut data);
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
    data.extend_from_slice(copy_text);
    Ok(data)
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
