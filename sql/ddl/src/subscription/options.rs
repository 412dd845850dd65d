//! The options of the statements about subscriptions.

use crate::NAME_BYTES_MAX;
use crate::errors::fail;
use trandb_sql_catalog::definitions::subscriptions::{OriginFilter, Subscription};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{NamedOption, SubscriptionAction, SubscriptionStatement};
use trandb_sql_types::value::Scalar;
use trandb_sql_types::value::scalars::Lsn;

const INVALID_NAME: &str = "42602";
const NAME_TOO_LONG: &str = "42622";

const COMMIT_LEVELS: &str = "on off local remote_write remote_apply true false yes no 1 0";

/// Distinct options that their statement accepts.
pub(super) struct Options<'a>(&'a [NamedOption]);

impl<'a> Options<'a> {
    pub(super) fn of(statement: &'a SubscriptionStatement) -> Result<Self> {
        let known = match statement.action {
            SubscriptionAction::Create { .. } => {
                "connect enabled create_slot copy_data two_phase slot_name synchronous_commit binary streaming disable_on_error origin"
            }
            SubscriptionAction::SetOptions => {
                "slot_name synchronous_commit binary streaming disable_on_error origin disable_at_lsn"
            }
            SubscriptionAction::Refresh => "copy_data",
            SubscriptionAction::Skip => "lsn",
            _ => "refresh copy_data",
        };
        for (position, NamedOption { name, .. }) in statement.options.iter().enumerate() {
            if !known.split(' ').any(|known| known == name) {
                return fail(state::SYNTAX_ERROR, format!("unrecognized subscription parameter: \"{name}\""));
            }
            if Self(&statement.options[..position]).find(name).is_some() {
                return fail(state::SYNTAX_ERROR, "conflicting or redundant options");
            }
        }
        Ok(Self(&statement.options))
    }

    pub(super) fn find(&self, name: &str) -> Option<&'a NamedOption> {
        self.0.iter().find(|option| option.name == name)
    }

    pub(super) fn flag(&self, name: &str, default: bool) -> Result<bool> {
        let value = self.find(name).map_or(Some(default), NamedOption::is_on);
        value.ok_or_else(|| SqlError::new(state::SYNTAX_ERROR, format!("{name} requires a Boolean value")))
    }

    fn text(&self, name: &str) -> Result<Option<&'a str>> {
        let missing = || SqlError::new(state::SYNTAX_ERROR, format!("{name} requires a parameter"));
        self.find(name).map(|option| option.value.as_deref().ok_or_else(missing)).transpose()
    }

    /// Sets the options that a subscription stores.
    pub(super) fn store(&self, subscription: &mut Subscription) -> Result<()> {
        for name in ["streaming", "two_phase"] {
            if self.flag(name, false)? {
                return Err(SqlError::unsupported(format!("a subscription with {name} = true")));
            }
        }
        subscription.is_binary = self.flag("binary", subscription.is_binary)?;
        subscription.disables_on_error = self.flag("disable_on_error", subscription.disables_on_error)?;

        if let Some(origin) = self.text("origin")? {
            subscription.origin = Some(OriginFilter::parse(origin)?);
        }
        if let Some(slot) = self.text("slot_name")? {
            check_slot_name(slot)?;
            subscription.slot = (slot != "none").then(|| slot.to_owned());
        }
        if let Some(level) = self.text("synchronous_commit")? {
            if !COMMIT_LEVELS.split(' ').any(|known| known.eq_ignore_ascii_case(level)) {
                let message = format!("invalid value for parameter \"synchronous_commit\": \"{level}\"");
                return fail(state::INVALID_PARAMETER_VALUE, message);
            }
            level.clone_into(&mut subscription.synchronous_commit);
        }
        subscription.skip_lsn = self.lsn("lsn")?.unwrap_or(subscription.skip_lsn);
        Ok(())
    }

    /// Zero for `NONE`.
    pub(super) fn lsn(&self, name: &str) -> Result<Option<u64>> {
        match self.text(name)? {
            None => Ok(None),
            Some("none") => Ok(Some(0)),
            Some(text) => match Lsn::parse(text)? {
                Lsn(0) => fail(state::INVALID_PARAMETER_VALUE, format!("invalid WAL location (LSN): {text}")),
                Lsn(lsn) => Ok(Some(lsn)),
            },
        }
    }
}

fn check_slot_name(name: &str) -> Result<()> {
    if name.len() > NAME_BYTES_MAX {
        return fail(NAME_TOO_LONG, format!("a replication slot name has at most {NAME_BYTES_MAX} bytes"));
    }
    if name.is_empty() || !name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_')) {
        return fail(
            INVALID_NAME,
            "a replication slot name consists of lower-case letters, digits and underscores",
        );
    }
    Ok(())
}
