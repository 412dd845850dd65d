//! Remote write. A request is decoded and stored in batches, because its decoded form may take many times its size.

use super::batch::{BATCH_BYTES_MAX, Batch, TEXT_BYTES_MAX, checked_id};
use super::connection::{Connection, Failed};
use super::messages::{Fields, Metadata, Sample, decode, tags};
use super::series::{Id, Labels};
use std::sync::Arc;
use trandb_backend::Backend;
use trandb_cluster::Error;

/// A request with more samples and metadata is refused as `too_large`.
const ROWS_MAX: usize = 100_000;

/// The memory that the statements of a batch take at most, beyond its own estimate.
const STATEMENT_BYTES: usize = 6 << 20;

/// The memory that a byte of a request takes at most in a batch and its statements.
const BYTES_PER_BYTE: usize = 64;

/// The memory that a request of this size needs beside itself.
pub(super) fn working_bytes(request_bytes: usize) -> usize {
    (request_bytes * BYTES_PER_BYTE).min(BATCH_BYTES_MAX + STATEMENT_BYTES)
}

/// Refuses a request that is malformed or too large, before any of it is stored.
fn validate(request: &[u8]) -> Result<(), Error> {
    let (mut fields, mut rows) = (Fields::of_request(request), 0);
    while let Some((tag, field)) = fields.next_field()? {
        rows += match tag {
            tags::SERIES => count_samples(field)?.max(1),
            tags::METADATA => decode::<Metadata>(field).map(|_| 1)?,
            _ => return Err(Error::invalid("remote write 2.0 is not supported")),
        };
    }
    match rows > ROWS_MAX {
        true => Err(Error::too_large(format!("the request has {rows} samples, the limit is {ROWS_MAX}"))),
        false => Ok(()),
    }
}

fn count_samples(series: &[u8]) -> Result<usize, Error> {
    let (mut fields, mut samples) = (Fields::of_series(series), 0);
    while let Some((tag, field)) = fields.next_field()? {
        match tag {
            tags::LABEL => _ = Fields::label(field)?,
            tags::SAMPLE => samples += decode::<Sample>(field).map(|_| 1)?,
            _ => {}
        }
    }
    Ok(samples)
}

/// The labels of a series, or why it is rejected. An empty value is the same as no label.
fn label_set(series: &[u8]) -> Result<Result<(Id, Labels), &'static str>, Error> {
    let (mut fields, mut set, mut bytes) = (Fields::of_series(series), Labels::new(), 0);
    while bytes <= TEXT_BYTES_MAX
        && let Some((tag, field)) = fields.next_field()?
    {
        let (name, value) = if tag == tags::LABEL { Fields::label(field)? } else { continue };
        if value.is_empty() {
            continue;
        }
        if name.is_empty() || set.insert(name.to_owned(), value.to_owned()).is_some() {
            return Ok(Err("a label name is empty or repeated"));
        }
        bytes += name.len() + value.len();
    }
    if set.is_empty() {
        return Ok(Err("a series has no labels"));
    }
    let id = checked_id(set.iter().flat_map(|(name, value)| [name, value]));
    Ok(id.map(|id| (id, set)))
}

async fn add_series(series: &[u8], batch: &mut Batch, connection: &mut Connection<'_>) -> Result<(), Failed> {
    let (id, labels) = match label_set(series)? {
        Ok((id, labels)) => (id, Arc::new(labels)),
        Err(reason) => {
            batch.rejection = Some(reason);
            return Ok(());
        }
    };
    let mut fields = Fields::of_series(series);
    while let Some((tag, field)) = fields.next_field()? {
        match tag {
            tags::LABEL => {}
            tags::SAMPLE => batch.add_sample(id, &labels, decode(field)?),
            _ => batch.rejection = Some("exemplars and native histograms are not supported"),
        }
        if batch.is_full() {
            batch.store(connection).await?;
        }
    }
    Ok(())
}

/// Commits the valid part of a request. If there was any other, it then fails as `invalid`, which Prometheus does not retry.
pub(super) async fn store(
    request: &[u8],
    connection: &mut Connection<'_>,
    backend: &dyn Backend,
) -> Result<(), Failed> {
    validate(request)?;

    let mut batch = Batch::new(backend.transaction_bounds());
    let mut fields = Fields::of_request(request);
    while let Some((tag, field)) = fields.next_field()? {
        match tag {
            tags::SERIES => add_series(field, &mut batch, connection).await?,
            _ => batch.add_metadata(decode(field)?),
        }
        if batch.is_full() {
            batch.store(connection).await?;
        }
    }
    batch.store(connection).await?;
    batch.maintain(connection).await;

    batch.rejection.map_or(Ok(()), |reason| {
        Err(Error::invalid(format!("{reason}; the rest of the request was stored")).into())
    })
}
