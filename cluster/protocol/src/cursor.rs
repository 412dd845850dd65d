//! The cursors of scans. They are opaque to clients.
//!
//! The direction of a scan is part of its cursor, also on the first page. So a node without reverse scans rejects the request,
//! whereas it would ignore an unknown field.

use crate::codec;
use crate::read::ScanRequest;
use crate::{Error, KeyspaceId, Timestamp};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Where a scan continues.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Cursor {
    /// Keys are returned in descending order.
    pub is_reverse: bool,
    /// None before the first page.
    pub position: Option<Position>,
}

/// The end of the previous page.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The snapshot of all pages.
    pub at: Timestamp,
    /// The last key of the page.
    #[serde(rename = "after")]
    pub key: Bytes,
    /// The keyspace of the first page. Its name may refer to another keyspace by now.
    #[serde(default)]
    pub keyspace: Option<KeyspaceId>,
}

#[derive(Serialize, Deserialize)]
enum Tagged {
    Reverse(Option<Position>),
}

crate::implement_codec!(codec::Message; Position, Tagged);

impl Position {
    /// Encodes the cursor that continues from here.
    pub fn cursor(self, is_reverse: bool) -> Bytes {
        if is_reverse { codec::encode(&Tagged::Reverse(Some(self))) } else { codec::encode(&self) }.into()
    }
}

impl Cursor {
    /// Decodes the cursor of a request.
    ///
    /// # Errors
    /// `invalid` for other bytes.
    pub fn of(scan: &ScanRequest) -> Result<Self, Error> {
        let Some(bytes) = &scan.cursor else { return Ok(Self::default()) };
        if let Ok(position) = codec::decode(bytes) {
            return Ok(Self { is_reverse: false, position: Some(position) });
        }
        match codec::decode(bytes) {
            Ok(Tagged::Reverse(position)) => Ok(Self { is_reverse: true, position }),
            Err(_) => Err(Error::invalid("the cursor was not issued by this database")),
        }
    }
}

impl ScanRequest {
    /// Returns the same range in descending order of keys. `start` remains its lower bound and `end` its upper one.
    ///
    /// This applies to the first page. A request that has a cursor continues in the cursor's direction.
    #[must_use]
    pub fn reversed(mut self) -> Self {
        self.cursor.get_or_insert_with(|| codec::encode(&Tagged::Reverse(None)).into());
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursors_keep_their_direction_and_earlier_releases_reject_reverse_ones() {
        let position = Position { at: Timestamp(7), key: "k".into(), keyspace: Some(KeyspaceId::DEFAULT) };
        let request = |cursor| ScanRequest { cursor: Some(cursor), ..ScanRequest::default() };
        for is_reverse in [false, true] {
            let cursor = position.clone().cursor(is_reverse);
            assert_eq!(codec::decode::<Position>(&cursor).is_err(), is_reverse);
            let expected = Cursor { is_reverse, position: Some(position.clone()) };
            assert_eq!(Cursor::of(&request(cursor)), Ok(expected));
        }
        let first = ScanRequest::default().reversed();
        assert_eq!(Cursor::of(&first), Ok(Cursor { is_reverse: true, position: None }));
        assert!(codec::decode::<Position>(&first.cursor.expect("is set")).is_err());
    }
}
