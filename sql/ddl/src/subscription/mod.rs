//! The definitions of subscriptions. The session does the part of a statement that concerns the publisher.

mod options;
mod statement;

pub use statement::SubscriptionChange;

use crate::Schema;
use crate::access::Editor;
use crate::errors::fail;
use futures_util::future::BoxFuture;
use trandb_sql_catalog::definitions::subscriptions::{PG_SUBSCRIPTION, Subscription};
use trandb_sql_catalog::definitions::{ObjectId, RoleId};
use trandb_sql_catalog::privileges::{Acl, AclChange, Grantee, Privileges, Rights, RoleChange};
use trandb_sql_types::error::{Result, SqlError, state};

/// The subscriptions of all databases. One node may have to run them all, so a further one is refused.
const SUBSCRIPTIONS_MAX: usize = 64;

impl Schema<'_> {
    /// Stores the new definition.
    ///
    /// # Errors
    /// `40001` if the old one has changed meanwhile.
    pub fn change_subscription<'f>(
        &'f mut self,
        change: &'f SubscriptionChange,
    ) -> BoxFuture<'f, Result<()>> {
        Box::pin(async move {
            let mut editor = self.editor();
            let key = editor.current_database()?;
            let mut database = editor.database_access(key);
            if let Some(old) = &change.old {
                if !editor.catalog.subscriptions().contains(old) {
                    return fail(state::SERIALIZATION_FAILURE, "the subscription was changed concurrently");
                }
                database.subscriptions.retain(|other| other.id != old.id);
            }

            if let Some(mut new) = change.new.clone() {
                require_free_name(&database.subscriptions, &new.name)?;
                if change.old.is_none() {
                    new.id = editor.admit_subscription().await?;
                }
                if let Some(owner) = &change.owner {
                    let owner = editor.new_owner(owner).await?;
                    editor.require_subscription_owner(owner)?;
                    new.owner = owner;
                }
                new.revision += 1;
                database.subscriptions.push(new);
                database.subscriptions.sort_by_key(|subscription| subscription.id);
            }
            editor.put_database(key, database);
            Ok(())
        })
    }

    /// Dropping their database would leave their slots on the publishers.
    pub(crate) fn require_no_subscriptions(&self, database: &str) -> Result<()> {
        if self.catalog.database_access(self.catalog.find_database(database)?).subscriptions.is_empty() {
            return Ok(());
        }
        let message = format!("database \"{database}\" is being used by logical replication subscription");
        Err(SqlError::new(state::OBJECT_IN_USE, message).hint("Drop its subscriptions first."))
    }
}

fn require_free_name(others: &[Subscription], name: &str) -> Result<()> {
    match others.iter().any(|other| other.name == name) {
        true => fail(state::DUPLICATE_OBJECT, format!("subscription \"{name}\" already exists")),
        false => Ok(()),
    }
}

impl Editor<'_> {
    /// Returns the OID of a new subscription. Closes the catalog's keyspace to key-value clients for good, as its history keeps the password.
    async fn admit_subscription(&mut self) -> Result<ObjectId> {
        if self.catalog.all_subscriptions().count() >= SUBSCRIPTIONS_MAX {
            return fail(
                state::PROGRAM_LIMIT_EXCEEDED,
                format!("a cluster has at most {SUBSCRIPTIONS_MAX} subscriptions"),
            );
        }
        let grant = Acl::from([(PG_SUBSCRIPTION, Privileges::ROW_SECURITY_MARKER)]);
        self.defer(RoleChange::Acls(vec![AclChange {
            grantee: Grantee::Public,
            grant,
            revoke: Acl::new(),
            converted: None,
        }]))
        .await?;
        self.next_id().await
    }

    fn require_subscription_owner(&self, role: RoleId) -> Result<()> {
        self.require(
            Rights::of(role, &self.directory()).is_superuser(),
            "the owner of a subscription must be a superuser",
        )
    }

    /// `REASSIGN OWNED` for the subscriptions of one database.
    pub(crate) fn reassign_subscriptions(
        &mut self,
        key: ObjectId,
        roles: &[RoleId],
        owner: RoleId,
    ) -> Result<()> {
        let mut database = self.database_access(key);
        for subscription in database.subscriptions.iter_mut().filter(|own| roles.contains(&own.owner)) {
            self.require(self.rights().is_superuser(), "must be superuser to reassign subscriptions")?;
            self.require_subscription_owner(owner)?;
            subscription.owner = owner;
        }
        self.put_database(key, database);
        Ok(())
    }
}
