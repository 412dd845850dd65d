//! A session's reports to `pg_stat_activity` and to the audit log.

use crate::{Prepared, Session, Status};
use std::sync::Arc;
use trandb_sql_catalog::counters::Event;
use trandb_sql_catalog::store::{Activity, SessionState};
use trandb_sql_types::error::{SqlError, state};
use trandb_sql_types::parse::token::{Kind, significant};

/// Bytes of a statement that are reported, as with PostgreSQL's default `track_activity_query_size`. The rest is cut off.
const QUERY_BYTES_MAX: usize = 1024;

fn shortened(prepared: &Prepared) -> Arc<str> {
    match &prepared.text().text {
        text if text.len() <= QUERY_BYTES_MAX => text.clone(),
        text => text[..text.floor_char_boundary(QUERY_BYTES_MAX)].into(),
    }
}

/// Also removes the values that are written as names: that of a setting, and a password or connection string in double quotes.
fn without_secrets(text: &str) -> String {
    let tokens = Vec::from_iter(significant(text));
    let is_word = |at: usize, words: &[&str]| {
        tokens.get(at).is_some_and(|token| words.iter().any(|word| token.text.eq_ignore_ascii_case(word)))
    };
    let is_definition = is_word(0, &["create", "alter"])
        && is_word(1, &["role", "user", "group", "database", "subscription", "system"]);
    if !is_definition && !is_word(0, &["set"]) {
        return text.to_owned();
    }

    let (mut kept, mut start, mut is_setting) = (String::new(), 0, false);
    for (at, token) in tokens.iter().enumerate() {
        is_setting |= is_word(at, &["set"]) && !is_word(1, &["subscription"]);
        if is_setting
            && is_word(at, &["=", "to"])
            && !is_word(at - 1, &["role"])
            && !is_word(at + 1, &["default"])
        {
            return format!("{kept}{} ?", &text[start..token.range().end]);
        }
        if let Some(value) = tokens
            .get(at + 1)
            .filter(|next| next.kind == Kind::QuotedName && is_word(at, &["password", "connection"]))
        {
            kept.extend([&text[start..value.start], "?"]);
            start = value.range().end;
        }
    }
    kept + &text[start..]
}

impl Session {
    /// Its entry in `pg_stat_activity` after it has connected.
    pub fn activity(&self, client: String) -> Activity {
        let now = self.shared.database.now();
        self.count_event(Event::Session);
        let mut activity = Activity {
            pid: self.connection,
            database: self.database.clone().unwrap_or_else(|| trandb_sql_types::DATABASE.to_owned()),
            user: self.user.clone(),
            client,
            started: now,
            locks: self.locks.list.clone(),
            transactions: self.locks.transactions.clone(),
            weak_locks: self.locks.weak_locks.clone(),
            unchanged_rows: self.locks.unchanged_rows.clone(),
            ..Activity::default()
        };
        self.update_activity(&mut activity, None);
        activity
    }

    /// Updates that entry before a statement runs, or with none when the session waits for its client.
    pub fn update_activity(&self, activity: &mut Activity, running: Option<&Prepared>) {
        let now = self.batch.statement_time.unwrap_or_else(|| self.shared.database.now());
        activity.state_changed = now;
        activity.transaction_started = self.open.as_ref().map(|open| open.now).or(running.map(|_| now));
        activity.state = match (running, self.status()) {
            (Some(_), _) => SessionState::Active,
            (None, Status::Idle) => SessionState::Idle,
            (None, Status::Open) => SessionState::InTransaction,
            (None, Status::Failed) => SessionState::Aborted,
        };

        if let Some(prepared) = running {
            (activity.query, activity.query_started) = (Some(shortened(prepared)), Some(now));
        }
        if let Some(name) = &self.settings.known().application_name {
            name[..name.floor_char_boundary(QUERY_BYTES_MAX)].clone_into(&mut activity.application);
        }
    }

    /// Writes a client's statement to the audit log if it was refused for lack of a privilege.
    pub fn audit_refusal(&self, prepared: &Prepared, error: &SqlError) {
        if matches!(error.state(), state::INSUFFICIENT_PRIVILEGE | state::INVALID_AUTHORIZATION) {
            self.audit(prepared, Some(error));
        }
    }

    pub(crate) fn audit(&self, prepared: &Prepared, refusal: Option<&SqlError>) {
        self.shared.database.audit(&without_secrets(&shortened(prepared)), refusal);
    }
}
