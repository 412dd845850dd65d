//! `LISTEN` and `NOTIFY`. Both count from the commit on.

use super::{Answer, Session, Status};
use std::collections::BTreeSet;
use trandb_memory::Kind;
use trandb_sql_catalog::store::{Notification, check_notification};
use trandb_sql_types::error::{Result, SqlError, state};

/// Channels that a session listens to, and changes to them in one transaction.
const CHANNELS_MAX: usize = 10_000;

/// What a transaction does to channels.
#[derive(Debug, Default, Clone)]
pub(super) struct Wanted {
    /// Channels that are listened to from now on, or not any more; none: all of them.
    pub(super) heard: Vec<(Option<String>, bool)>,
    /// What is told.
    pub(super) notifications: Vec<Notification>,
}

impl Wanted {
    /// How much there is, for a savepoint.
    pub(super) fn mark(&self) -> (usize, usize) {
        (self.heard.len(), self.notifications.len())
    }

    pub(super) fn back_to(&mut self, (heard, notifications): (usize, usize)) {
        self.heard.truncate(heard);
        self.notifications.truncate(notifications);
    }
}

impl Session {
    /// Whether it listens to anything, or will if its transaction is committed.
    pub fn wants_notifications(&self) -> bool {
        !self.channels.is_empty() || self.open.as_ref().is_some_and(|open| !open.wanted.heard.is_empty())
    }

    /// Whether it listens to that.
    pub fn hears(&self, database: Option<&str>, channel: &str) -> bool {
        self.database.as_deref() == database
            && self.channels.contains(channel)
            && self.authority().is_signed_in()
    }

    pub(super) async fn listen(&mut self, channel: Option<String>, starts: bool) -> Result<Answer> {
        let changes = self.open.as_ref().map_or(0, |open| open.wanted.heard.len());
        if starts && self.channels.len().max(changes) >= CHANNELS_MAX {
            let message = format!("a session listens to at most {CHANNELS_MAX} channels");
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let wanted = Wanted { heard: vec![(channel, starts)], ..Wanted::default() };
        self.want(wanted).await?;
        Ok(Answer::Done(if starts { "LISTEN" } else { "UNLISTEN" }.to_owned()))
    }

    /// Tells who listens, once the transaction is committed.
    pub(super) async fn notify(&mut self, notifications: Vec<(String, String)>) -> Result<()> {
        let before = self.open.as_ref().map_or(0, |open| open.wanted.notifications.len());
        let mut all = Vec::with_capacity(notifications.len());
        for (channel, payload) in notifications {
            check_notification(&channel, &payload, before + all.len())?;
            let (database, connection) = (self.database.clone(), self.connection);
            all.push(Notification { database, channel, payload, connection });
        }
        if all.is_empty() {
            Ok(())
        } else {
            self.want(Wanted { notifications: all, ..Wanted::default() }).await
        }
    }

    /// Remembers it for the commit, or does it at once.
    async fn want(&mut self, mut wanted: Wanted) -> Result<()> {
        match &mut self.open {
            Some(open) => {
                let (bytes, charge) =
                    open.notified.get_or_insert_with(|| (0, self.account.charge(Kind::Transaction)));
                *bytes += wanted
                    .notifications
                    .iter()
                    .map(|it| size_of::<Notification>() + it.payload.len())
                    .sum::<usize>();
                charge.resize(*bytes).map_err(trandb_sql_exec::exec::out_of_memory)?;
                open.wanted.heard.append(&mut wanted.heard);
                open.wanted.notifications.append(&mut wanted.notifications);
                Ok(())
            }
            None => self.get(wanted).await,
        }
    }

    /// Does what a transaction wanted that is committed.
    pub(super) async fn get(&mut self, Wanted { heard, notifications }: Wanted) -> Result<()> {
        for (channel, starts) in heard {
            match channel {
                Some(channel) if starts => drop(self.channels.insert(channel)),
                Some(channel) => drop(self.channels.remove(&channel)),
                None => self.channels = BTreeSet::new(),
            }
        }
        if notifications.is_empty() {
            return Ok(());
        }
        // The same is told once.
        let mut known = BTreeSet::new();
        let new: Vec<Notification> =
            notifications.into_iter().filter(|one| known.insert(one.clone())).collect();
        self.shared.database.notify(new).await
    }

    /// Whether it may be told now what others tell: between transactions.
    pub fn takes_notifications(&self) -> bool {
        !self.channels.is_empty() && self.status() == Status::Idle
    }
}
