//! Parses the commands of a replication connection.

use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::from_text;
use trandb_sql_types::value::scalars::Lsn;

/// The use of the snapshot at which a new slot starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SnapshotAction {
    /// Its name is returned, for `SET TRANSACTION SNAPSHOT`.
    Export,
    /// The open transaction reads at it.
    Use,
    /// It is not needed.
    Nothing,
}

/// A replication command.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "variants and fields are named after their syntax")]
pub enum Command {
    IdentifySystem,
    CreateSlot { name: String, is_temporary: bool, plugin: String, snapshot: SnapshotAction },
    DropSlot { name: String, waits: bool },
    Start { slot: String, lsn: u64, options: Vec<PluginOption> },
}

/// A name, and its value if it has one.
pub(super) type PluginOption = (String, Option<String>);

pub(super) fn is_on((name, value): &PluginOption) -> Result<bool> {
    let value = from_text(value.as_deref().unwrap_or("on"), Type::Bool);
    value
        .map(|value| value.is_true())
        .map_err(|_| SqlError::new(state::SYNTAX_ERROR, format!("{name} requires a Boolean value")))
}

fn physical() -> SqlError {
    SqlError::unsupported("physical replication")
        .hint("Use a standby cluster, or a logical replication slot.")
}

pub(super) fn two_phase() -> SqlError {
    SqlError::unsupported("decoding prepared transactions")
}

impl Command {
    /// None if the text is SQL.
    ///
    /// # Errors
    /// `42601`, and `0A000` for physical replication.
    pub fn parse(text: &str) -> Result<Option<Self>> {
        let mut tokens = Tokens::new(text);
        let command = match tokens.word().to_ascii_uppercase().as_str() {
            "IDENTIFY_SYSTEM" => Self::IdentifySystem,
            "CREATE_REPLICATION_SLOT" => tokens.create_slot()?,
            "DROP_REPLICATION_SLOT" => {
                Self::DropSlot { name: tokens.identifier()?, waits: tokens.keyword("WAIT") }
            }
            "START_REPLICATION" => tokens.start()?,
            "BASE_BACKUP" | "TIMELINE_HISTORY" | "READ_REPLICATION_SLOT" => return Err(physical()),
            _ => return Ok(None),
        };
        tokens.symbol(';');
        if tokens.0.is_empty() { Ok(Some(command)) } else { Err(tokens.unexpected()) }
    }
}

/// Splits a list of names at its commas.
pub(super) fn identifiers(list: &str) -> Result<Vec<String>> {
    let (mut tokens, mut names) = (Tokens::new(list), Vec::new());
    while names.is_empty() || tokens.symbol(',') {
        names.push(tokens.identifier()?);
    }
    if tokens.0.is_empty() { Ok(names) } else { Err(tokens.unexpected()) }
}

/// The rest of a text, from its next token on.
#[derive(Clone, Copy)]
struct Tokens<'a>(&'a str);

impl<'a> Tokens<'a> {
    fn new(text: &'a str) -> Self {
        Self(text.trim_start())
    }

    fn unexpected(self) -> SqlError {
        SqlError::new(
            state::SYNTAX_ERROR,
            format!("syntax error in replication command at \"{:.32}\"", self.0),
        )
    }

    fn symbol(&mut self, symbol: char) -> bool {
        self.0.strip_prefix(symbol).map(|rest| *self = Self::new(rest)).is_some()
    }

    /// Empty if the next token is no word.
    fn word(&mut self) -> &'a str {
        let end = self.0.find(|next: char| next.is_whitespace() || "(),;'\"".contains(next));
        let (word, rest) = self.0.split_at(end.unwrap_or(self.0.len()));
        *self = Self::new(rest);
        word
    }

    fn keyword(&mut self, keyword: &str) -> bool {
        let mut ahead = *self;
        let is_found = ahead.word().eq_ignore_ascii_case(keyword);
        if is_found {
            *self = ahead;
        }
        is_found
    }

    /// A text in these quotes, or else a word in lower case.
    fn quoted_or_word(&mut self, quote: char) -> Result<String> {
        let mut parts = Vec::new();
        while let Some(inner) = self.0.strip_prefix(quote) {
            let (part, rest) = inner.split_once(quote).ok_or_else(|| self.unexpected())?;
            parts.push(part);
            self.0 = rest;
        }
        *self = Self::new(self.0);
        if !parts.is_empty() {
            return Ok(parts.join(&quote.to_string()));
        }
        match self.word() {
            "" => Err(self.unexpected()),
            word => Ok(word.to_ascii_lowercase()),
        }
    }

    fn identifier(&mut self) -> Result<String> {
        self.quoted_or_word('"')
    }

    /// An optional list in parentheses.
    fn options(&mut self) -> Result<Vec<PluginOption>> {
        let mut options = Vec::new();
        while self.symbol(if options.is_empty() { '(' } else { ',' }) {
            let name = self.identifier()?;
            let value = if self.0.starts_with([',', ')']) { None } else { Some(self.quoted_or_word('\'')?) };
            options.push((name, value));
        }
        if options.is_empty() || self.symbol(')') { Ok(options) } else { Err(self.unexpected()) }
    }

    fn create_slot(&mut self) -> Result<Command> {
        let (name, is_temporary) = (self.identifier()?, self.keyword("TEMPORARY"));
        if !self.keyword("LOGICAL") {
            return Err(if self.keyword("PHYSICAL") { physical() } else { self.unexpected() });
        }
        let (plugin, mut options) = (self.identifier()?, self.options()?);
        // Before PostgreSQL 15, the options were keywords.
        while !matches!(self.0.trim_end(), "" | ";") {
            options.push((self.identifier()?, None));
        }

        let mut snapshot = None;
        for option in &options {
            let action = match (option.0.as_str(), option.1.as_deref()) {
                ("snapshot", Some("export")) | ("export_snapshot", None) => SnapshotAction::Export,
                ("snapshot", Some("use")) | ("use_snapshot", None) => SnapshotAction::Use,
                ("snapshot", Some("nothing")) | ("noexport_snapshot", None) => SnapshotAction::Nothing,
                ("two_phase", _) if is_on(option)? => return Err(two_phase()),
                ("two_phase", _) => continue,
                (name, _) => {
                    return Err(SqlError::new(
                        state::SYNTAX_ERROR,
                        format!("invalid slot option \"{name}\""),
                    ));
                }
            };
            if snapshot.replace(action).is_some() {
                return Err(SqlError::new(state::SYNTAX_ERROR, "conflicting or redundant options"));
            }
        }
        Ok(Command::CreateSlot {
            name,
            is_temporary,
            plugin,
            snapshot: snapshot.unwrap_or(SnapshotAction::Export),
        })
    }

    fn start(&mut self) -> Result<Command> {
        let slot = if self.keyword("SLOT") { Some(self.identifier()?) } else { None };
        let slot = slot.filter(|_| self.keyword("LOGICAL")).ok_or_else(physical)?;
        let before = *self;
        let lsn =
            from_text(self.word(), Type::PgLsn).ok().and_then(|value| value.as_scalar::<Lsn>().copied());
        Ok(Command::Start { slot, lsn: lsn.ok_or_else(|| before.unexpected())?.0, options: self.options()? })
    }
}
