//! `chunk_compression_stats` and `hypertable_compression_stats`. They read all batches, so they are exact.

use super::readable_hypertable;
use crate::natives::{Call, set_of};
use trandb_sql_catalog::columnar::Batch;
use trandb_sql_catalog::definitions::TimeSpan;
use trandb_sql_catalog::store::ReadMode;
use trandb_sql_exec::operators::chunks::list_chunks;
use trandb_sql_exec::operators::compressed::{Batches, Selection};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// The bytes of keys and values before and after compression, the rows, and the batches.
type Sizes = [u64; 4];

fn sum(left: Sizes, right: Sizes) -> Sizes {
    std::array::from_fn(|at| left[at].saturating_add(right[at]))
}

fn record(first: impl IntoIterator<Item = Value>, sizes: Option<Sizes>) -> Value {
    let sizes =
        sizes.map_or([const { Value::Null }; 4], |sizes| sizes.map(|size| Value::Int(size.cast_signed())));
    Value::Record(first.into_iter().chain(sizes).collect())
}

/// The name of each chunk, and its sizes if it is compressed.
async fn measure(call: Call<'_>) -> Result<Vec<(String, Option<Sizes>)>> {
    let environment = call.session.current_environment();
    let table = readable_hypertable(call.object("hypertable")?, &environment)?;

    let (exec, mut all) = (&mut call.session.exec(&environment, &[]), Vec::new());
    for (chunk, is_compressed) in list_chunks(&table, TimeSpan::ALL, exec).await? {
        let (mut batches, mut sizes) =
            (Batches::new(&table, vec![chunk], Selection::all(&table), ReadMode::Current), Sizes::default());
        while is_compressed && let Some(stored) = batches.next(exec).await? {
            let batch = Batch::parse(&stored.value)?;
            sizes = sum(
                sizes,
                [batch.plain_bytes, (stored.key.len() + stored.value.len()) as u64, batch.rows as u64, 1],
            );
        }
        all.push((chunk.chunk_name(table.id), is_compressed.then_some(sizes)));
    }
    Ok(all)
}

pub(super) async fn of_chunks(call: Call<'_>) -> Result<Value> {
    Ok(set_of(measure(call).await?.into_iter().map(|(name, sizes)| {
        let status = if sizes.is_some() { "Compressed" } else { "Uncompressed" };
        record([TimeSpan::CHUNK_SCHEMA, &name, status].map(Value::text), sizes)
    })))
}

pub(super) async fn of_hypertable(call: Call<'_>) -> Result<Value> {
    let chunks = measure(call).await?;
    let compressed = chunks.iter().filter_map(|(_, sizes)| *sizes);
    let counts = [chunks.len(), compressed.clone().count()].map(|count| Value::Int(count as i64));
    Ok(set_of([record(counts, compressed.reduce(sum))]))
}
