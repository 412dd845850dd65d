//! `LISTEN` and `NOTIFY`. Both take effect at commit.

use crate::{Session, StatementResult, Status};
use std::collections::BTreeSet;
use trandb_memory::Kind;
use trandb_sql_catalog::store::{Notification, check_notification};
use trandb_sql_types::error::{Result, SqlError, state};

/// The limit on the channels that a session listens to, and on the changes to them in one transaction.
const CHANNELS_MAX: usize = 10_000;

/// A transaction's pending `LISTEN`, `UNLISTEN` and `NOTIFY` actions.
#[derive(Debug, Default, Clone)]
pub(crate) struct ChannelActions {
    /// Each channel, and whether listening starts or stops. `None` stands for all channels.
    pub(crate) listen_changes: Vec<(Option<String>, bool)>,
    /// The notifications to send.
    pub(crate) notifications: Vec<Notification>,
}

impl ChannelActions {
    /// The lengths of both lists, for a savepoint.
    pub(crate) fn mark(&self) -> (usize, usize) {
        (self.listen_changes.len(), self.notifications.len())
    }

    pub(crate) fn back_to(&mut self, (listen_changes, notifications): (usize, usize)) {
        self.listen_changes.truncate(listen_changes);
        self.notifications.truncate(notifications);
    }
}

impl Session {
    /// Whether it listens to any channel, or will if its transaction commits.
    pub fn wants_notifications(&self) -> bool {
        !self.channels.is_empty()
            || self.open.as_ref().is_some_and(|open| !open.channel_actions.listen_changes.is_empty())
    }

    /// Whether it listens to this channel.
    pub fn listens_to(&self, database: Option<&str>, channel: &str) -> bool {
        self.database.as_deref() == database
            && self.channels.contains(channel)
            && self.authority().is_signed_in()
    }

    pub(crate) async fn listen(&mut self, channel: Option<String>, starts: bool) -> Result<StatementResult> {
        let changes = self.open.as_ref().map_or(0, |open| open.channel_actions.listen_changes.len());
        if starts && self.channels.len().max(changes) >= CHANNELS_MAX {
            let message = format!("a session listens to at most {CHANNELS_MAX} channels");
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let actions = ChannelActions { listen_changes: vec![(channel, starts)], ..ChannelActions::default() };
        self.queue_channel_actions(actions).await?;
        Ok(StatementResult::Done(if starts { "LISTEN" } else { "UNLISTEN" }.to_owned()))
    }

    /// Notifies the listeners when the transaction commits.
    pub(crate) async fn notify(&mut self, notifications: Vec<(String, String)>) -> Result<()> {
        let before = self.open.as_ref().map_or(0, |open| open.channel_actions.notifications.len());
        let mut all = Vec::with_capacity(notifications.len());
        for (channel, payload) in notifications {
            check_notification(&channel, &payload, before + all.len())?;
            let (database, connection) = (self.database.clone(), self.connection);
            all.push(Notification { database, channel, payload, connection });
        }
        if all.is_empty() {
            Ok(())
        } else {
            self.queue_channel_actions(ChannelActions { notifications: all, ..ChannelActions::default() })
                .await
        }
    }

    /// Queues the actions until the commit, or applies them at once outside of a transaction.
    async fn queue_channel_actions(&mut self, mut actions: ChannelActions) -> Result<()> {
        match &mut self.open {
            Some(open) => {
                let (bytes, charge) = open
                    .notification_memory
                    .get_or_insert_with(|| (0, self.account.charge(Kind::Transaction)));
                *bytes += actions
                    .notifications
                    .iter()
                    .map(|it| size_of::<Notification>() + it.payload.len())
                    .sum::<usize>();
                charge.resize(*bytes).map_err(trandb_sql_exec::operators::out_of_memory)?;
                open.channel_actions.listen_changes.append(&mut actions.listen_changes);
                open.channel_actions.notifications.append(&mut actions.notifications);
            }
            None => self.apply_channel_actions(actions).await,
        }
        Ok(())
    }

    /// Applies the actions of a committed transaction.
    pub(super) async fn apply_channel_actions(
        &mut self,
        ChannelActions { listen_changes, notifications }: ChannelActions,
    ) {
        for (channel, starts) in listen_changes {
            match channel {
                Some(channel) if starts => drop(self.channels.insert(channel)),
                Some(channel) => drop(self.channels.remove(&channel)),
                None => self.channels = BTreeSet::new(),
            }
        }
        if notifications.is_empty() {
            return;
        }
        // Duplicate notifications are sent once.
        let mut known = BTreeSet::new();
        let new: Vec<Notification> =
            notifications.into_iter().filter(|one| known.insert(one.clone())).collect();
        // The transaction has committed, even if its notifications cannot be delivered.
        if let Err(error) = self.shared.database.notify(new).await {
            self.notices.push(("WARNING", format!("notifications may not have been delivered: {error}")));
        }
    }

    /// Whether notifications can be delivered now, which is only between transactions.
    pub fn takes_notifications(&self) -> bool {
        !self.channels.is_empty() && self.status() == Status::Idle
    }
}
