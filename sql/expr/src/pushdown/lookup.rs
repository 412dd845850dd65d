//! Co-located joins by lookup. For each page of its scan, a leader reads the rows that match it, and joins them with a hash table.

use super::{Fragment, HashTable, PackedPage, PageSource, Run, Step, StepCounts};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::encoding::{KeyBuilder, Part, after};
use trandb_sql_catalog::store::{KeyspaceName, Page, Range, ReadMode};
use trandb_sql_catalog::stored::RowReader;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value, weight};

/// The keys of one read, and the entries of one page of children.
const KEYS_PER_READ: usize = 1024;

/// If the matches of a page take more memory than this, the page is shortened.
const MATCH_BYTES_MAX: usize = 8 << 20;

/// Where the rows of a [`HashJoin`](super::HashJoin) come from, if the fragment does not carry them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Lookup {
    pub keyspace: String,
    pub reader: RowReader,
    /// Filters and projections of its rows before the join.
    pub steps: Vec<Step>,
    /// For each key of the join, its position in a row after these steps.
    pub columns: Vec<usize>,
    /// The leading key columns of the table, which are the first keys of the join.
    pub key: Vec<Part>,
    /// Its key has further columns. The join is then a semi or anti join on the whole key of the scan, so a page's matches are adjacent.
    pub is_prefix: bool,
}

/// The first match of each wanted key.
struct Matches {
    wanted: BTreeSet<Bytes>,
    rows: Vec<Row>,
    keys: Vec<Value>,
    bytes: usize,
    bytes_max: usize,
}

impl Lookup {
    fn encode(&self, values: &[Value]) -> Bytes {
        let mut key = KeyBuilder::default();
        values.iter().zip(&self.key).for_each(|(value, part)| key.push(value, *part));
        key.finish()
    }

    /// Returns whether the matches still fit in memory.
    fn add(&self, rows: Vec<Row>, matches: &mut Matches) -> bool {
        for row in rows {
            let key: Row = self.columns.iter().map(|column| row[*column].clone()).collect();
            if matches.wanted.remove(&self.encode(&key)) {
                matches.bytes += weight(std::slice::from_ref(&row));
                matches.keys.extend(key);
                matches.rows.push(row);
            }
        }
        matches.bytes <= matches.bytes_max
    }

    async fn read_keys(
        &self,
        run: &mut Run,
        matches: &mut Matches,
        source: &mut dyn PageSource,
    ) -> Result<()> {
        let keyspace: KeyspaceName = self.keyspace.as_str().into();
        for keys in Vec::from_iter(matches.wanted.iter().cloned()).chunks(KEYS_PER_READ) {
            let mut entries = Vec::from_iter(source.get_all(keyspace.clone(), keys.to_vec()).await?);
            while !entries.is_empty() {
                let page = Page { entries: entries.clone(), next: None }.into();
                let page = run.with_large_values(page, &keyspace, false, source).await?;
                let (rows, next) = run.take(&page, &PackedPage::default())?;
                if !self.add(rows, matches) {
                    return Ok(());
                }
                entries.retain(|(key, _)| next.as_ref().is_some_and(|next| key >= next));
            }
        }
        Ok(())
    }

    async fn read_prefixes(
        &self,
        run: &mut Run,
        matches: &mut Matches,
        source: &mut dyn PageSource,
    ) -> Result<()> {
        let (mut unread, end) =
            (matches.wanted.first().cloned(), matches.wanted.last().and_then(|last| after(last)));
        while let Some((start, first)) = unread.zip(matches.wanted.first()) {
            let range = Range {
                keyspace: self.keyspace.as_str().into(),
                start: start.max(first.clone()),
                end: end.clone(),
                limit: KEYS_PER_READ,
                read_mode: ReadMode::Snapshot,
            };
            let progress = run.step(range, source).await?;
            let fits = self.add(progress.rows, matches);
            unread = progress.next.filter(|_| fits);
        }
        Ok(())
    }
}

impl Run {
    /// A run of other steps, with this one's settings.
    fn nested(&self, reader: &RowReader, steps: Vec<Step>, counts_steps: bool) -> Self {
        let Fragment { zone, date_order, times, semantics, types, .. } = &*self.fragment;
        Self::new(Arc::new(Fragment {
            reader: reader.clone(),
            steps,
            groups: None,
            zone: zone.clone(),
            date_order: *date_order,
            times: *times,
            semantics: *semantics,
            counts_steps,
            types: types.clone(),
        }))
    }

    /// Fills the hash tables of all lookups for a page. The page is shortened if that takes too much time or memory.
    pub(super) async fn look_up(
        &mut self,
        page: &mut PackedPage,
        parents: &PackedPage,
        source: &mut dyn PageSource,
    ) -> Result<()> {
        let positions = Vec::from_iter(self.fragment.lookups().map(|(position, _)| position));
        for (number, position) in positions.into_iter().enumerate() {
            let (table, counts) = loop {
                match self.matches(position, page, parents, source).await? {
                    Some(found) => break found,
                    None => page.truncate(page.size().0.div_ceil(8)),
                }
            };
            if self.fragment.counts_steps {
                self.count.add_lookup(number, &counts);
            }
            if let Step::HashJoin(join) = &mut Arc::make_mut(&mut self.fragment).steps[position] {
                join.table = Arc::new(table);
            }
        }
        Ok(())
    }

    /// The hash table for the lookup at a position of the steps. None if it would be too large.
    async fn matches(
        &self,
        position: usize,
        page: &mut PackedPage,
        parents: &PackedPage,
        source: &mut dyn PageSource,
    ) -> Result<Option<(HashTable, StepCounts)>> {
        let (before, rest) = self.fragment.steps.split_at(position);
        let Some((join, lookup)) = rest.first().and_then(Step::as_lookup) else {
            unreachable!("the step is a lookup")
        };
        let steps = before.iter().cloned().chain([Step::Make(join.keys.clone())]).collect();
        let (keys, next) = self.nested(&self.fragment.reader, steps, false).take(page, parents)?;
        if let Some(next) = next {
            page.truncate(page.count_before(&next));
        }

        let wanted = keys.iter().filter(|key| !key.iter().any(Value::is_null)).map(|key| lookup.encode(key));
        let bytes_max = if page.size().0 > 1 { MATCH_BYTES_MAX } else { usize::MAX };
        let mut matches =
            Matches { wanted: wanted.collect(), rows: Vec::new(), keys: Vec::new(), bytes: 0, bytes_max };
        let mut run = self.nested(&lookup.reader, lookup.steps.clone(), self.fragment.counts_steps);
        match lookup.is_prefix {
            true => lookup.read_prefixes(&mut run, &mut matches, source).await?,
            false => lookup.read_keys(&mut run, &mut matches, source).await?,
        }
        let Matches { rows, keys, bytes, .. } = matches;
        Ok((bytes <= bytes_max).then(|| (HashTable::new(rows, keys), run.count().steps)))
    }
}
