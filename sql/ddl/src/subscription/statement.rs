//! Validates and authorizes a statement about a subscription, and decides its effects.

use super::options::Options;
use super::require_free_name;
use crate::errors::fail;
use trandb_sql_catalog::definitions::subscriptions::{OriginFilter, Subscription};
use trandb_sql_exec::kv::Database;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::definitions::dump::ORIGIN_PUBLICATION_PREFIX;
use trandb_sql_types::error::{Result, state};
use trandb_sql_types::parse::ast::{Ident, SubscriptionAction, SubscriptionStatement};

/// The effects of a statement.
#[derive(Debug, Default)]
pub struct SubscriptionChange {
    /// None if it is created.
    pub old: Option<Subscription>,
    /// None if it is dropped.
    pub new: Option<Subscription>,
    /// The name of its new owner.
    pub owner: Option<String>,
    /// Set to `copy_data` if the list of tables is to be fetched from the publisher.
    pub refresh: Option<bool>,
    pub creates_slot: bool,
    /// It continues from the slot's position, even if that is ahead of its own.
    pub adopts_slot: bool,
    /// The new value of the option, with zero for `NONE`.
    pub disable_at_lsn: Option<u64>,
}

impl SubscriptionChange {
    /// A change that affects only the definition.
    pub fn between(old: &Subscription, new: Option<Subscription>) -> Self {
        Self { old: Some(old.clone()), new, ..Self::default() }
    }

    /// None for `DROP SUBSCRIPTION IF EXISTS` without a subscription.
    pub fn of(
        statement: &SubscriptionStatement,
        environment: &Environment,
        database: &dyn Database,
    ) -> Result<Option<Self>> {
        let Environment { authority, catalog, .. } = environment;
        let (name, options) = (&statement.name.name, Options::of(statement)?);
        match (&statement.action, catalog.subscription_named(name)) {
            (SubscriptionAction::Drop { if_exists: true }, None) => Ok(None),
            _ if !authority.rights(catalog).is_superuser() => {
                Err(authority.refusal("must be superuser to create or change subscriptions"))
            }
            (SubscriptionAction::Create { connection, publications }, _) => {
                require_free_name(catalog.subscriptions(), name)?;
                database.check_connection_string(connection)?;
                let mut new = Subscription {
                    name: name.clone(),
                    connection: connection.clone(),
                    slot: Some(name.clone()),
                    publications: with_added(&[], publications)?,
                    cluster: database.cluster_identity(),
                    synchronous_commit: "off".to_owned(),
                    ..Subscription::default()
                };
                let last = new.publications.last().filter(|_| environment.is_restore());
                if let Some(origin) = last.and_then(|last| last.strip_prefix(ORIGIN_PUBLICATION_PREFIX)) {
                    new.origin = Some(OriginFilter::parse(origin)?);
                    new.publications.pop();
                }
                Self::create(new, &options).map(Some)
            }
            (_, None) => fail(state::UNDEFINED_OBJECT, format!("subscription \"{name}\" does not exist")),
            (SubscriptionAction::Drop { .. }, Some(old)) => Ok(Some(Self::between(old, None))),
            (action, Some(old)) => Self::alter(old, action, &options, database).map(Some),
        }
    }

    fn create(mut new: Subscription, options: &Options<'_>) -> Result<Self> {
        options.store(&mut new)?;
        let connects = options.flag("connect", true)?;
        let flag = |name: &str, needs_slot: bool| match options.flag(name, connects)? {
            true if !connects => {
                fail(state::SYNTAX_ERROR, format!("connect = false requires {name} = false"))
            }
            true if needs_slot && new.slot.is_none() => {
                fail(state::SYNTAX_ERROR, format!("slot_name = NONE requires {name} = false"))
            }
            value => Ok(value),
        };
        let (is_enabled, creates_slot, copies) =
            (flag("enabled", true)?, flag("create_slot", true)?, flag("copy_data", false)?);
        Ok(Self {
            new: Some(Subscription { is_enabled, ..new }),
            owner: Some("current_user".to_owned()),
            refresh: connects.then_some(copies),
            creates_slot,
            ..Self::default()
        })
    }

    fn alter(
        old: &Subscription,
        action: &SubscriptionAction,
        options: &Options<'_>,
        database: &dyn Database,
    ) -> Result<Self> {
        use SubscriptionAction::*;
        let (mut new, mut owner) = (old.clone(), None);
        match action {
            Connection(connection) => {
                database.check_connection_string(connection)?;
                new.connection.clone_from(connection);
            }
            SetPublications(names) => new.publications = with_added(&[], names)?,
            AddPublications(names) => new.publications = with_added(&old.publications, names)?,
            DropPublications(names) => new.publications = without(&old.publications, names)?,
            Enable(true) => (new.is_enabled, new.cluster) = (true, database.cluster_identity()),
            Enable(false) => new.is_enabled = false,
            Owner(role) => owner = Some(role.name.clone()),
            Rename(name) => new.name.clone_from(&name.name),
            Comment(text) => new.comment = text.clone().filter(|text| !text.is_empty()),
            _ => options.store(&mut new)?,
        }
        if new.is_enabled && new.slot.is_none() {
            return fail(
                state::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "an enabled subscription needs a slot name",
            );
        }

        let may_refresh =
            matches!(action, SetPublications(_) | AddPublications(_) | DropPublications(_) | Refresh);
        let refresh = options.flag("refresh", may_refresh)?.then_some(options.flag("copy_data", true)?);
        if refresh.is_some() && !new.is_enabled {
            return fail(
                state::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "a disabled subscription cannot be refreshed",
            );
        }
        Ok(Self {
            owner,
            refresh,
            disable_at_lsn: options.lsn("disable_at_lsn")?,
            adopts_slot: options.find("slot_name").is_some(),
            ..Self::between(old, Some(new))
        })
    }
}

fn with_added(publications: &[String], added: &[Ident]) -> Result<Vec<String>> {
    let mut all = publications.to_vec();
    for Ident { name, .. } in added {
        if all.contains(name) {
            return fail(state::DUPLICATE_OBJECT, format!("publication \"{name}\" is listed more than once"));
        }
        all.push(name.clone());
    }
    Ok(all)
}

fn without(publications: &[String], dropped: &[Ident]) -> Result<Vec<String>> {
    let dropped = with_added(&[], dropped)?;
    if let Some(name) = dropped.iter().find(|name| !publications.contains(name)) {
        return fail(
            state::INVALID_OBJECT_DEFINITION,
            format!("publication \"{name}\" is not in the subscription"),
        );
    }
    if dropped.len() == publications.len() {
        return fail(state::INVALID_OBJECT_DEFINITION, "a subscription needs at least one publication");
    }
    Ok(publications.iter().filter(|name| !dropped.contains(name)).cloned().collect())
}
