//! `LISTEN` and `NOTIFY`. Both take effect at commit.

use crate::{Session, StatementResult};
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
    /// Whether it listens to this channel.
    pub fn listens_to(&self, channel: &str) -> bool {
        self.channels.contains(channel) && self.authority().is_signed_in()
    }

    /// A standby does not receive the notifications of its primary.
    fn refuse_in_recovery(&self, command: &str) -> Result<()> {
        if self.shared.database.is_in_recovery() {
            let message = format!("cannot execute {command} during recovery");
            return Err(SqlError::new(state::READ_ONLY_SQL_TRANSACTION, message));
        }
        Ok(())
    }

    pub(crate) async fn listen(&mut self, channel: Option<String>, starts: bool) -> Result<StatementResult> {
        if starts {
            self.refuse_in_recovery("LISTEN")?;
        }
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
        self.refuse_in_recovery("NOTIFY")?;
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
        if !listen_changes.is_empty() {
            self.change_channels(listen_changes);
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
            self.report_lost_notifications();
            self.notices.push(("WARNING", format!("notifications may not have been delivered: {error}")));
        }
    }

    /// Applies changes of the form of [`ChannelActions::listen_changes`].
    pub(crate) fn change_channels(&mut self, changes: Vec<(Option<String>, bool)>) {
        for (channel, starts) in changes {
            match channel {
                Some(channel) if starts => drop(self.channels.insert(channel)),
                Some(channel) => drop(self.channels.remove(&channel)),
                None => self.channels = BTreeSet::new(),
            }
        }
        if let Some(subscribe) = &self.subscribe {
            subscribe(self.database.as_deref(), &self.channels);
        }
    }

    /// Disconnects the listeners of its database, because a transaction may have committed without sending its notifications.
    pub fn report_lost_notifications(&self) {
        self.shared.database.report_lost_notifications(self.database.clone());
    }

    /// Whether notifications can be delivered now, which is only between transactions.
    pub fn takes_notifications(&self) -> bool {
        !self.channels.is_empty() && !self.is_in_transaction()
    }
}
