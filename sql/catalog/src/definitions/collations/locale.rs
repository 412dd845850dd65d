//! The locale of a collation or a database.

use super::is_bytewise;
use serde::{Deserialize, Serialize};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::collation::{CaseMapping, Collator, Ctype, VERSION};

/// The names of a locale, as they were declared.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Provider {
    /// `LC_COLLATE` and `LC_CTYPE`. The order is ICU's for the same language.
    Libc {
        collate: String,
        ctype: String,
    },
    Icu(String),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Locale {
    pub provider: Provider,
    /// None: by bytes.
    pub collator: Option<Collator>,
    /// The version at its creation or last `REFRESH`. Indexes are guarded by the version of their table instead.
    pub version: Option<String>,
}

pub(super) fn libc_locales() -> impl Iterator<Item = &'static str> {
    include_str!("libc_locales.txt").split_whitespace()
}

pub(super) fn libc_ctype(locale: &str) -> Ctype {
    if ["C", "POSIX"].iter().any(|name| name.eq_ignore_ascii_case(locale)) {
        Ctype::Ascii
    } else {
        Ctype::Libc
    }
}

fn libc_collator(locale: &str) -> Result<Option<Collator>> {
    if is_bytewise(locale) {
        return Ok(None);
    }
    let (language, encoding) = locale.split_once('.').unwrap_or((locale, "utf8"));
    if !encoding.replace('-', "").eq_ignore_ascii_case("utf8")
        || !libc_locales().any(|known| known == language)
    {
        let error =
            SqlError::new(state::INVALID_PARAMETER_VALUE, format!("invalid locale name: \"{locale}\""));
        return Err(error.hint("Use a UTF-8 locale such as en_US.UTF-8, or the provider icu."));
    }
    Collator::new(language, true).map(Some)
}

impl Locale {
    /// # Errors
    /// `22023` for an unknown locale.
    pub fn libc(collate: &str, ctype: &str) -> Result<Self> {
        libc_collator(ctype)?;
        Ok(Self::new(
            Provider::Libc { collate: collate.to_owned(), ctype: ctype.to_owned() },
            libc_collator(collate)?,
        ))
    }

    /// # Errors
    /// The errors of [`Collator::new`].
    pub fn icu(locale: &str, is_deterministic: bool) -> Result<Self> {
        Ok(Self::new(Provider::Icu(locale.to_owned()), Some(Collator::new(locale, is_deterministic)?)))
    }

    fn new(provider: Provider, collator: Option<Collator>) -> Self {
        Self { provider, collator, version: collator.map(|_| VERSION.to_owned()) }
    }

    /// The version that this node provides.
    pub fn actual_version(&self) -> Option<&'static str> {
        self.collator.map(|_| VERSION)
    }

    pub fn icu_name(&self) -> Option<&str> {
        if let Provider::Icu(name) = &self.provider { Some(name) } else { None }
    }

    pub(super) fn ctype(&self) -> Ctype {
        match &self.provider {
            Provider::Libc { ctype, .. } => libc_ctype(ctype),
            Provider::Icu(_) => Ctype::Icu,
        }
    }

    pub(super) fn case_mapping(&self) -> CaseMapping {
        let (Provider::Libc { ctype: name, .. } | Provider::Icu(name)) = &self.provider;
        match name.split(['-', '_', '@']).next() {
            Some("tr" | "az") => CaseMapping::Turkic,
            _ if self.icu_name().is_some() => CaseMapping::Full,
            Some("C" | "POSIX") => CaseMapping::Ascii,
            _ => CaseMapping::Simple,
        }
    }
}
