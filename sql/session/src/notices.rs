//! The notices and warnings of a statement. They are sent when it ends.

use trandb_sql_types::error::SqlError;

/// The bytes of a statement's notices. Later ones are only counted.
const BYTES_MAX: usize = 16 << 20;

#[derive(Default)]
pub struct Notices {
    all: Vec<(&'static str, SqlError)>,
    bytes: usize,
    omitted: u64,
}

impl Notices {
    pub(crate) fn add(&mut self, severity: &'static str, notice: SqlError) {
        self.bytes += notice.weight();
        if self.bytes <= BYTES_MAX { self.all.push((severity, notice)) } else { self.omitted += 1 }
    }

    pub fn push(&mut self, (severity, message): (&'static str, String)) {
        self.add(severity, SqlError::notice(severity, &message));
    }

    pub(crate) fn extend(&mut self, notices: impl IntoIterator<Item = (&'static str, String)>) {
        notices.into_iter().for_each(|notice| self.push(notice));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(crate) fn all(&self) -> &[(&'static str, SqlError)] {
        &self.all
    }

    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    /// Discards those of an attempt that is retried.
    pub fn truncate(&mut self, count: usize) {
        self.all.truncate(count);
        (self.bytes, self.omitted) = (0, 0);
    }

    #[inline]
    pub(crate) fn take(&mut self) -> Vec<(&'static str, SqlError)> {
        if self.all.is_empty() && self.omitted == 0 {
            return Vec::new();
        }
        let Self { mut all, omitted, .. } = std::mem::take(self);
        if omitted > 0 {
            all.push((
                "WARNING",
                SqlError::notice("WARNING", &format!("{omitted} further notices were omitted")),
            ));
        }
        all
    }
}
