//! `pg_snapshot` and `txid_snapshot`.

use crate::data_types::Type;
use crate::error::Result;
use crate::value::{Scalar, binary, text};

/// The transactions that are visible at some time. The two types differ only in name.
#[derive(Debug)]
pub struct Snapshot<const TXID: bool> {
    /// All earlier transactions have ended.
    pub xmin: i64,
    /// Neither this transaction nor a later one has ended.
    pub xmax: i64,
    /// The transactions between the two that have not ended, in ascending order.
    pub in_progress: Vec<i64>,
}

impl<const TXID: bool> Snapshot<TXID> {
    fn checked(xmin: i64, xmax: i64, mut in_progress: Vec<i64>) -> Option<Self> {
        in_progress.dedup();
        let is_valid = (1..=xmax).contains(&xmin)
            && in_progress.is_sorted()
            && in_progress.iter().all(|id| (xmin..xmax).contains(id));
        is_valid.then_some(Self { xmin, xmax, in_progress })
    }

    /// Whether a transaction had ended when the snapshot was taken.
    pub fn is_visible(&self, id: i64) -> bool {
        id < self.xmax && self.in_progress.binary_search(&id).is_err()
    }
}

impl<const TXID: bool> Scalar for Snapshot<TXID> {
    const TYPE: Type = if TXID { Type::TxidSnapshot } else { Type::PgSnapshot };

    fn parse(text: &str) -> Result<Self> {
        let number = |digits: &str| digits.trim_ascii_start().parse::<i64>().ok();
        let parsed = || {
            let (xmin, rest) = text.split_once(':')?;
            let (xmax, list) = rest.split_once(':')?;
            let in_progress = list.split_terminator(',').map(number).collect::<Option<_>>()?;
            Self::checked(number(xmin)?, number(xmax)?, in_progress)
        };
        parsed().ok_or_else(|| text::invalid(text, Type::PgSnapshot))
    }

    fn text(&self) -> String {
        let list: Vec<String> = self.in_progress.iter().map(i64::to_string).collect();
        format!("{}:{}:{}", self.xmin, self.xmax, list.join(","))
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        let parsed = || {
            let (count, rest) = bytes.split_first_chunk::<4>()?;
            let ([xmin, xmax, list @ ..], []) = rest.as_chunks::<8>() else { return None };
            let in_progress = list.iter().copied().map(i64::from_be_bytes).collect();
            Self::checked(i64::from_be_bytes(*xmin), i64::from_be_bytes(*xmax), in_progress)
                .filter(|_| list.len() == u32::from_be_bytes(*count) as usize)
        };
        parsed().ok_or_else(|| binary::invalid(Self::TYPE))
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend((self.in_progress.len() as u32).to_be_bytes());
        out.extend([self.xmin, self.xmax].iter().chain(&self.in_progress).flat_map(|id| id.to_be_bytes()));
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        self.write_binary(out);
    }

    fn weight(&self) -> usize {
        size_of::<Self>() + size_of_val(&self.in_progress[..])
    }
}
