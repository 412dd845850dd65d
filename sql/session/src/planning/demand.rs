//! How many rows of a query its caller needs.

/// How much of a query its statement runs.
#[derive(Clone, Copy)]
pub struct Prefix {
    pub(crate) rows: usize,
    /// The remaining rows will never be fetched.
    pub(crate) is_final: bool,
}

/// The rows that a function or a client needs of a query.
#[derive(Default, Clone, Copy)]
pub enum Demand {
    #[default]
    All,
    First(u8),
    /// None yet. They will have their keys for `WHERE CURRENT OF`.
    Cursor,
    /// The first ones of a `FOR` loop.
    Loop,
    /// The first ones of the client's query.
    Portal(Prefix),
}
