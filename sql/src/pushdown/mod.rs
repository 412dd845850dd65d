//! Pushdown: plan fragments that run at the partition leaders, so that fewer rows travel and nodes share the work.
//!
//! A fragment filters, projects and partially aggregates the rows of a scan. It is self-contained: an expression that needs the database or
//! the catalog is not pushed down.

mod choose;
mod runtime_filter;
mod top;
mod wire;

pub(crate) use runtime_filter::RuntimeFilter;
pub(crate) use wire::function;

use crate::effort::{Allowance, TURN, reserve};
use crate::error::{Result, SqlError, state};
use crate::exec::{ByHash, Row, hash};
use crate::expr::{Accumulator, Aggregate, Context, Environment, Expr, Slot, SortKey, eval};
use crate::stored::RowReader;
use crate::value::DateOrder;
use crate::value::zone::{Zone, within};
use crate::value::{Value, equal, pack, unpack};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use top::Top;

/// Groups that are gathered at once. More of them are handed on in parts.
const GROUPS_MAX: usize = 16_384;

/// Bytes of what they are made by and of what they have gathered, texts counted as often as they were looked at.
const GROUP_BYTES_MAX: usize = 4 << 20;

/// See the [module](self).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Fragment {
    reader: RowReader,
    steps: Vec<Step>,
    /// What groups are made by, and their aggregates.
    groups: Option<(Vec<Expr>, Vec<Aggregate>)>,
    zone: Zone,
    #[serde(default)]
    date_order: DateOrder,
    /// When the transaction began, and when the statement did.
    times: (i64, i64),
}

/// What is done with each row.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum Step {
    /// It is left out unless this holds.
    Keep(Expr),
    /// It becomes a row of these.
    Make(Vec<Expr>),
    /// It is left out unless its value in this column passes.
    #[serde(rename = "Sieve")]
    RuntimeFilter(usize, RuntimeFilter),
    /// It is left out once this many others sort before it. This is the last step.
    Top(Vec<SortKey>, usize),
}

/// How many rows there were, and how many of them were kept.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Count {
    /// All that were read.
    pub read: u64,
    /// Those for which all conditions held.
    pub kept: u64,
}

impl std::ops::AddAssign for Count {
    fn add_assign(&mut self, other: Self) {
        self.read += other.read;
        self.kept += other.kept;
    }
}

/// Rows that a fragment returns.
#[derive(Debug, Default, Clone, PartialEq)]
pub struct Found {
    /// They, or groups with what their aggregates have gathered.
    pub rows: Vec<Row>,
    /// What was counted for them.
    pub count: Count,
}

/// The results of a fragment, from all partitions.
pub trait Answers: Send + Sync {
    /// The next rows; none at the end.
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Found>>>;
}

/// A group while rows come in.
struct Group {
    by: Row,
    aggregates: Vec<Accumulator>,
    /// Another group with the same hash.
    next: Option<usize>,
}

/// A fragment that is being run.
pub struct Run {
    fragment: Arc<Fragment>,
    environment: Environment,
    groups: Vec<Group>,
    by_hash: ByHash<usize>,
    bytes: usize,
    top: Top,
    count: Count,
}

fn broken(why: impl ToString) -> SqlError {
    SqlError::new(state::INTERNAL_ERROR, format!("cannot decode a plan fragment: {}", why.to_string()))
}

impl Fragment {
    /// Whether it filters or aggregates rows, instead of returning all of them.
    pub fn reduces_rows(&self) -> bool {
        self.groups.is_some() || self.steps.iter().any(|step| !matches!(step, Step::Make(_)))
    }

    /// For another node.
    ///
    /// # Errors
    /// None that are known of.
    pub fn to_bytes(&self) -> Result<Bytes> {
        rmp_serde::to_vec(self).map(Bytes::from).map_err(broken)
    }

    /// From another node.
    ///
    /// # Errors
    /// `XX000` if it has anything in it that this node does not know.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        rmp_serde::from_slice(bytes).map_err(broken)
    }
}

/// Rows for another node.
pub fn rows_to_bytes(rows: &[Row]) -> Bytes {
    let mut packed = Vec::new();
    rows.iter().for_each(|row| pack(row, &mut packed));
    packed.into()
}

/// Rows from another node.
///
/// # Errors
/// `XX001`.
pub fn rows_from_bytes(mut bytes: &[u8]) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    while !bytes.is_empty() {
        rows.push(unpack(&mut bytes)?);
    }
    Ok(rows)
}

impl Run {
    /// Begins one.
    pub fn new(fragment: Arc<Fragment>) -> Self {
        let environment = Environment::of_times(fragment.times);
        Self {
            fragment,
            environment,
            groups: Vec::new(),
            by_hash: ByHash::default(),
            bytes: 0,
            top: Top::default(),
            count: Count::default(),
        }
    }

    /// Takes stored rows, as many as one turn allows. Answers those that can be handed on already.
    ///
    /// # Errors
    /// Those of the expressions in it.
    pub fn take(&mut self, entries: &mut impl Iterator<Item = (Bytes, Bytes)>) -> Result<Vec<Row>> {
        self.fragment.date_order.within(|| self.take_in_zone(entries))
    }

    fn take_in_zone(&mut self, entries: &mut impl Iterator<Item = (Bytes, Bytes)>) -> Result<Vec<Row>> {
        let fragment = self.fragment.clone();
        within(&fragment.zone, || {
            // Most rows are left out or only counted, so they all use the same memory.
            let (mut ready, mut row, mut spare) = (Vec::new(), Row::new(), Row::new());
            let turn = Allowance::of(TURN);
            while turn.is_left()
                && let Some((key, value)) = entries.next()
            {
                self.count.read += 1;
                fragment.reader.read_into(&key, &value, &mut row)?;
                if !self.take_steps(&fragment, &mut row, &mut spare)? {
                    continue;
                }
                self.count.kept += 1;
                match &fragment.groups {
                    None if let Some(Step::Top(keys, limit)) = fragment.steps.last() => {
                        let values =
                            keys.iter().map(|key| eval(&key.expr, &row, Self::context(&self.environment)));
                        spare.clear();
                        for value in values {
                            spare.push(value?);
                        }
                        ready.append(&mut self.top.add(keys, *limit, &mut spare, &mut row)?);
                    }
                    None => {
                        reserve(row.iter().map(Value::weight).sum())?;
                        ready.push(std::mem::take(&mut row));
                    }
                    Some((by, aggregates)) => {
                        self.group(by, aggregates, &row, &mut spare)?;
                        if self.groups.len() >= GROUPS_MAX || self.bytes >= GROUP_BYTES_MAX {
                            reserve(self.bytes)?;
                            ready.append(&mut self.groups());
                        }
                    }
                }
            }
            Ok(ready)
        })
    }

    /// The groups of all rows since it was asked last, each with what its aggregates have gathered. Or the first of those rows.
    pub fn groups(&mut self) -> Vec<Row> {
        if let Some(Step::Top(keys, limit)) = self.fragment.steps.last() {
            return self.top.take(keys, *limit);
        }
        self.by_hash.clear();
        self.bytes = 0;
        let group = |Group { mut by, aggregates, .. }: Group| {
            by.extend(aggregates.into_iter().map(Accumulator::into_part));
            by
        };
        self.groups.drain(..).map(group).collect()
    }

    /// What was counted since it was asked last.
    pub fn count(&mut self) -> Count {
        std::mem::take(&mut self.count)
    }

    fn context(environment: &Environment) -> Context<'_> {
        static NO_SLOTS: BTreeMap<usize, Slot> = BTreeMap::new();
        Context { params: &[], outer: &[], slots: &NO_SLOTS, environment }
    }

    /// Applies the fragment's steps to a row. False if it is filtered out.
    fn take_steps(&self, fragment: &Fragment, row: &mut Row, spare: &mut Row) -> Result<bool> {
        let context = Self::context(&self.environment);
        for step in &fragment.steps {
            match step {
                Step::Keep(condition) if eval(condition, row, context)?.is_true() => {}
                Step::RuntimeFilter(column, runtime_filter)
                    if row.get(*column).is_none_or(|value| runtime_filter.passes(value)) => {}
                Step::Keep(_) | Step::RuntimeFilter(..) => return Ok(false),
                Step::Top(..) => {}
                Step::Make(exprs) => {
                    eval_into(exprs, row, context, spare)?;
                    std::mem::swap(row, spare);
                }
            }
        }
        Ok(true)
    }

    fn group(&mut self, by: &[Expr], aggregates: &[Aggregate], row: &[Value], spare: &mut Row) -> Result<()> {
        let context = Self::context(&self.environment);
        eval_into(by, row, context, spare)?;
        let by = &*spare;
        let hash = hash(by);
        let mut place = self.by_hash.get(&hash).copied();
        while let Some(at) = place
            && !equal(&self.groups[at].by, by)
        {
            place = self.groups[at].next;
        }
        let place = place.unwrap_or_else(|| {
            let next = self.by_hash.insert(hash, self.groups.len());
            self.bytes += by.iter().map(Value::weight).sum::<usize>();
            let aggregates = aggregates.iter().map(Accumulator::of).collect();
            self.groups.push(Group { by: by.clone(), aggregates, next });
            self.groups.len() - 1
        });
        let args = spare;
        for (aggregate, accumulator) in aggregates.iter().zip(&mut self.groups[place].aggregates) {
            if let Some(filter) = &aggregate.filter
                && !eval(filter, row, context)?.is_true()
            {
                continue;
            }
            eval_into(&aggregate.args, row, context, args)?;
            self.bytes += args.iter().map(|arg| arg.weight() - size_of::<Value>()).sum::<usize>();
            accumulator.add(args)?;
        }
        Ok(())
    }
}

fn eval_into(exprs: &[Expr], row: &[Value], context: Context<'_>, values: &mut Row) -> Result<()> {
    values.clear();
    for expr in exprs {
        values.push(eval(expr, row, context)?);
    }
    Ok(())
}
