//! Encodes the outcomes of many transactions in one record, at about ten bytes each.
//!
//! ```text
//! begin, as a delta from the previous one │ node │ outcome code      each a LEB128 varint
//! ```

use crate::ids::NodeId;
use crate::timestamp::Timestamp;
use crate::txn::TxnId;
use bytes::Bytes;

/// Transactions ordered by age, each with a number that the caller interprets.
pub(super) type Page = Vec<(TxnId, u64)>;

pub(super) fn encode(page: &[(TxnId, u64)]) -> Bytes {
    let mut bytes = Vec::with_capacity(page.len() * 10);
    let mut before = 0;
    for (txn, number) in page {
        for mut part in [txn.begin.0 - before, txn.node.0, *number] {
            while part >= 0x80 {
                bytes.push(part as u8 | 0x80);
                part >>= 7;
            }
            bytes.push(part as u8);
        }
        before = txn.begin.0;
    }
    bytes.into()
}

/// The inverse of [`encode`]. For invalid input, returns the entries of its decodable prefix.
pub(super) fn decode(bytes: &[u8]) -> Page {
    let mut bytes = bytes.iter();
    let mut part = || {
        let (mut part, mut shift) = (0_u64, 0);
        loop {
            let byte = *bytes.next()?;
            part |= u64::from(byte & 0x7f).checked_shl(shift)?;
            if byte < 0x80 {
                return Some(part);
            }
            shift += 7;
        }
    };
    let mut page = Page::new();
    let mut begin = 0_u64;
    while let (Some(later), Some(node), Some(number)) = (part(), part(), part()) {
        begin = begin.wrapping_add(later);
        page.push((TxnId { begin: Timestamp(begin), node: NodeId(node) }, number));
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn page_round_trips(mut parts in prop::collection::vec(any::<(u64, u64, u64)>(), 0..20)) {
            parts.sort_unstable();
            let one = |(begin, node, number)| (TxnId { begin: Timestamp(begin), node: NodeId(node) }, number);
            let page: Page = parts.into_iter().map(one).collect();
            prop_assert_eq!(decode(&encode(&page)), page);
        }

        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..100)) {
            decode(&bytes);
        }
    }
}
