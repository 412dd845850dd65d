//! Many puts in one allocation.

/// One put of [`PackedPuts`].
#[derive(Debug, Clone, Copy)]
pub struct PackedPut<'a> {
    pub key: &'a [u8],
    pub value: &'a [u8],
    /// The key must have no value.
    pub is_new: bool,
}

const HEADER_BYTES: usize = 4 + 4 + 1;

impl PackedPut<'_> {
    /// Its size among others.
    #[inline]
    pub fn bytes(&self) -> usize {
        HEADER_BYTES + self.key.len() + self.value.len()
    }
}

/// ```text
/// put   key length (4) │ value length (4) │ whether the key must be new (1) │ key │ value
/// ```
#[derive(Debug, Default)]
pub struct PackedPuts(pub Vec<u8>);

impl PackedPuts {
    #[inline]
    pub fn push(&mut self, put: PackedPut<'_>) {
        self.0.extend_from_slice(&(put.key.len() as u32).to_le_bytes());
        self.0.extend_from_slice(&(put.value.len() as u32).to_le_bytes());
        self.0.push(put.is_new.into());
        self.0.extend_from_slice(put.key);
        self.0.extend_from_slice(put.value);
    }

    /// The put that begins at an offset; none at the end.
    #[inline]
    pub fn at(&self, offset: usize) -> Option<PackedPut<'_>> {
        let (key_bytes, rest) = self.0.get(offset..)?.split_first_chunk()?;
        let (value_bytes, rest) = rest.split_first_chunk()?;
        let (is_new, rest) = rest.split_first()?;
        let (key, rest) = rest.split_at_checked(u32::from_le_bytes(*key_bytes) as usize)?;
        let value = rest.get(..u32::from_le_bytes(*value_bytes) as usize)?;
        Some(PackedPut { key, value, is_new: *is_new != 0 })
    }

    /// All puts, each with its offset.
    pub fn iter(&self) -> impl Iterator<Item = (usize, PackedPut<'_>)> {
        let mut next = 0;
        std::iter::from_fn(move || {
            let (offset, put) = (next, self.at(next)?);
            next += put.bytes();
            Some((offset, put))
        })
    }
}
