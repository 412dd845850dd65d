//! Finds candidate rows in an inverted index, by merging the posting lists of tokens in the order of row keys.
//!
//! Each round requests the next page of all lists together. The lists that reach furthest supply the candidates, and the others filter
//! them. A list that is much denser than the candidates is not read to its end: rechecking the rows is cheaper. So a rare token and a common
//! one cost about as much as the rare one alone, without any statistics.

use super::fetch::RANGES_PER_REQUEST;
use super::keys::after;
use super::{Exec, Outer};
use bytes::Bytes;
use std::cmp::Reverse;
use std::collections::VecDeque;
use trandb_sql_catalog::definitions::Table;
use trandb_sql_catalog::index::{TokenQuery, row_key_of};
use trandb_sql_catalog::store::{KeyspaceName, Range, ReadMode};
use trandb_sql_expr::functions::trigram::threshold;
use trandb_sql_expr::plan::Access;
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// The first page of a list, and the size that pages grow to.
const PAGE_MIN: usize = 32;
const PAGE_MAX: usize = 4096;

/// The total size that the pages of all lists grow to.
const BUFFERED_MAX: usize = 1 << 16;

/// The most lists of one search. Further tokens exclude no row.
const LISTS_MAX: usize = 4096;

/// A larger operand is not split into tokens, and excludes no row.
const OPERAND_BYTES_MAX: usize = 1 << 20;

/// The entries that cost as much as fetching and rechecking one row.
const ENTRIES_PER_ROW: usize = 12;

/// The candidates that are rechecked in less time than another round takes.
const ROWS_PER_ROUND: usize = 4;

/// The entries that are read for a prefix, if other tokens narrow the search too.
const OPTIONAL_PREFIX_MAX: usize = 512;

/// A position among the row keys.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Position {
    Before(Bytes),
    End,
}

impl Position {
    fn is_after(&self, key: &Bytes) -> bool {
        match self {
            Self::Before(next) => key < next,
            Self::End => true,
        }
    }
}

/// The rows of one token or prefix.
struct List {
    /// The common start of its entry keys.
    prefix: Bytes,
    /// All its row keys from the position of the merge up to `read_to`, sorted.
    keys: Vec<Bytes>,
    read_to: Position,
    page_size: usize,
}

/// A [`TokenQuery`] whose leaves are numbered lists.
enum Condition {
    List(usize),
    AtLeast(usize, Vec<Condition>),
}

/// Lists that together contain every match before a position.
struct Cover {
    lists: Vec<usize>,
    end: Position,
}

impl Condition {
    fn cover(&self, lists: &[List]) -> Cover {
        let (count, parts) = match self {
            Self::List(number) => return Cover { lists: vec![*number], end: lists[*number].read_to.clone() },
            Self::AtLeast(count, parts) => (count, parts),
        };
        let mut covers: Vec<Cover> = parts.iter().map(|part| part.cover(lists)).collect();
        let size = |cover: &Cover| cover.lists.iter().map(|number| lists[*number].keys.len()).sum::<usize>();
        covers.sort_by_cached_key(|cover| (Reverse(cover.end.clone()), size(cover)));

        // A match cannot be missing from all of these parts.
        covers.truncate((parts.len() + 1).saturating_sub(*count));
        let end = covers.last().map_or(Position::End, |cover| cover.end.clone());
        Cover { lists: covers.into_iter().flat_map(|cover| cover.lists).collect(), end }
    }

    /// False if the entries that were read exclude the row.
    fn may_hold(&self, key: &Bytes, lists: &[List]) -> bool {
        match self {
            Self::List(number) => {
                !lists[*number].read_to.is_after(key) || lists[*number].keys.binary_search(key).is_ok()
            }
            Self::AtLeast(count, parts) => {
                parts.iter().filter(|part| part.may_hold(key, lists)).nth(count - 1).is_some()
            }
        }
    }
}

/// A running search.
pub(super) struct Postings {
    keyspace: KeyspaceName,
    lists: Vec<List>,
    condition: Condition,
    /// All candidates before it have been found.
    position: Position,
    found: VecDeque<Bytes>,
}

async fn token_query(access: &Access, outer: &Outer, exec: &mut Exec<'_>) -> Result<TokenQuery> {
    let mut parts = Vec::with_capacity(access.searches.len());
    for search in &access.searches {
        let operand = exec.compute(&search.operand, &[], outer).await?;
        if operand.weight() > OPERAND_BYTES_MAX {
            continue;
        }
        let query = |operand: &Value| {
            search.column.query(search.operator, operand, |measure| threshold(measure, exec.environment))
        };
        parts.push(match &operand {
            Value::Array(array) if search.is_any => TokenQuery::or(array.elements.iter().map(query)),
            operand => query(operand),
        });
    }
    Ok(TokenQuery::and(parts))
}

impl Postings {
    /// Starts the searches of an access path. None if the index excludes no row. Prefixes may hold `keys_max` row keys in memory.
    pub(super) async fn begin(
        table: &Table,
        access: &Access,
        keys_max: usize,
        outer: &Outer,
        exec: &mut Exec<'_>,
    ) -> Result<Option<Self>> {
        let query = token_query(access, outer, exec).await?;
        let mut budget = if query.requires_token() { OPTIONAL_PREFIX_MAX } else { keys_max };
        let mut postings = Self {
            keyspace: access.index_of(table).keyspace.clone(),
            lists: Vec::new(),
            condition: Condition::AtLeast(1, Vec::new()),
            position: Position::Before(Bytes::new()),
            found: VecDeque::new(),
        };
        let condition = postings.add(query, &mut budget, exec).await?;
        Ok(condition.map(|condition| Self { condition, ..postings }))
    }

    /// Creates the lists of a query. None if it excludes no row.
    async fn add(
        &mut self,
        query: TokenQuery,
        budget: &mut usize,
        exec: &mut Exec<'_>,
    ) -> Result<Option<Condition>> {
        let first = self.lists.len();
        let (prefix, keys, read_to) = match query {
            TokenQuery::All => return Ok(None),
            _ if first == LISTS_MAX => return Ok(None),
            TokenQuery::Token(prefix) => (prefix, Vec::new(), self.position.clone()),
            TokenQuery::Between(start, end) => match self.read_between(&start, end, budget, exec).await? {
                Some(keys) => (start, keys, Position::End),
                None => return Ok(None),
            },
            TokenQuery::AtLeast(mut count, parts) => {
                let mut conditions = Vec::with_capacity(parts.len());
                for part in parts {
                    match Box::pin(self.add(part, budget, exec)).await? {
                        Some(condition) => conditions.push(condition),
                        None if count > 1 => count -= 1,
                        None => {
                            self.lists.truncate(first);
                            return Ok(None);
                        }
                    }
                }
                return Ok(Some(Condition::AtLeast(count, conditions)));
            }
        };
        self.lists.push(List { prefix, keys, read_to, page_size: PAGE_MIN });
        Ok(Some(Condition::List(first)))
    }

    fn range(&self, start: Bytes, end: Option<Bytes>, limit: usize) -> Range {
        Range { keyspace: self.keyspace.clone(), start, end, limit, read_mode: ReadMode::Snapshot }
    }

    /// The entries of several tokens are not in row order, so they are all read and sorted. None if they exceed the budget.
    async fn read_between(
        &self,
        first: &Bytes,
        end: Option<Bytes>,
        budget: &mut usize,
        exec: &mut Exec<'_>,
    ) -> Result<Option<Vec<Bytes>>> {
        let (mut keys, mut next) = (Vec::new(), Some(first.clone()));
        while let Some(start) = next {
            if *budget == 0 {
                return Ok(None);
            }
            let page = exec.store.scan(self.range(start, end.clone(), PAGE_MAX.min(*budget))).await?;
            exec.pause(page.entries.len()).await?;
            *budget = budget.saturating_sub(page.entries.len());
            keys.extend(page.entries.iter().map(|(key, _)| row_key_of(key)));
            next = page.next;
        }
        keys.sort();
        keys.dedup();
        Ok(Some(keys))
    }

    /// The keys of up to `count` further candidates. None at the end.
    pub(super) async fn next(&mut self, count: usize, exec: &mut Exec<'_>) -> Result<Option<Vec<Bytes>>> {
        while self.found.is_empty() {
            if self.position == Position::End {
                return Ok(None);
            }
            exec.check()?;
            self.read_pages(exec).await?;
            self.merge()?;
        }
        Ok(Some(self.found.drain(..count.min(self.found.len())).collect()))
    }

    /// Extends the lists that have less than half a page left.
    async fn read_pages(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        let (mut numbers, mut ranges) = (Vec::new(), Vec::new());
        for (number, list) in self.lists.iter().enumerate() {
            if let Position::Before(start) = (&list.read_to).max(&self.position)
                && 2 * list.keys.len() < list.page_size
            {
                let limit =
                    if self.lists.len() == 1 { PAGE_MAX.min(8 * list.page_size) } else { list.page_size };
                numbers.push(number);
                ranges.push(self.range(
                    [&list.prefix[..], &start[..]].concat().into(),
                    after(&list.prefix),
                    limit,
                ));
            }
        }

        for (numbers, ranges) in numbers.chunks(RANGES_PER_REQUEST).zip(ranges.chunks(RANGES_PER_REQUEST)) {
            let pages = match ranges {
                [range] if self.lists.len() == 1 => vec![exec.store.scan(range.clone()).await?],
                _ => exec.store.scan_all(ranges.to_vec()).await?,
            };
            for (number, page) in numbers.iter().zip(pages) {
                exec.pause(page.entries.len()).await?;
                let list = &mut self.lists[*number];
                list.keys.extend(page.entries.iter().map(|(key, _)| row_key_of(key)));
                let next = page.next.filter(|next| next.starts_with(&list.prefix));
                list.read_to = next.map_or(Position::End, |next| Position::Before(row_key_of(&next)));
            }
        }
        Ok(())
    }

    /// Advances as far as the lists that are worth reading have been read.
    fn merge(&mut self) -> Result<()> {
        let cover = self.condition.cover(&self.lists);
        let covered =
            |number: &usize| self.lists[*number].keys.iter().take_while(|key| cover.end.is_after(key));
        let mut candidates: Vec<Bytes> = cover.lists.iter().flat_map(covered).cloned().collect();
        candidates.sort();
        candidates.dedup();

        let page_max = (BUFFERED_MAX / self.lists.len().max(1)).clamp(PAGE_MIN, PAGE_MAX);
        self.position = cover.end.clone();
        for list in &mut self.lists {
            let decided = candidates.partition_point(|key| list.read_to.is_after(key));
            let is_dense = list.read_to < cover.end && decided * ENTRIES_PER_ROW < list.keys.len();
            list.page_size = if is_dense { PAGE_MIN } else { page_max.min(4 * list.page_size) };
            if !is_dense && candidates.len() - decided > ROWS_PER_ROUND && list.read_to < self.position {
                self.position = list.read_to.clone();
            }
        }

        for key in candidates.into_iter().take_while(|key| self.position.is_after(key)) {
            spend(self.lists.len() * STEP)?;
            if self.condition.may_hold(&key, &self.lists) {
                self.found.push_back(key);
            }
        }
        for list in &mut self.lists {
            list.keys.drain(..list.keys.partition_point(|key| self.position.is_after(key)));
        }
        Ok(())
    }
}
