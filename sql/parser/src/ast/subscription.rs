//! Statements about subscriptions.

use super::{Ident, NamedOption};

#[derive(Debug, Clone, PartialEq)]
pub struct SubscriptionStatement {
    pub name: Ident,
    pub action: SubscriptionAction,
    /// The list after `WITH`, `SET` or `SKIP`.
    pub options: Vec<NamedOption>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum SubscriptionAction {
    Create {
        connection: String,
        publications: Vec<Ident>,
    },
    Connection(String),
    SetPublications(Vec<Ident>),
    AddPublications(Vec<Ident>),
    DropPublications(Vec<Ident>),
    Refresh,
    /// False for `DISABLE`.
    Enable(bool),
    SetOptions,
    Skip,
    Owner(Ident),
    Rename(Ident),
    Comment(Option<String>),
    Drop {
        if_exists: bool,
    },
}

impl SubscriptionStatement {
    /// Returns the command tag.
    pub fn command(&self) -> &'static str {
        match self.action {
            SubscriptionAction::Create { .. } => "CREATE SUBSCRIPTION",
            SubscriptionAction::Drop { .. } => "DROP SUBSCRIPTION",
            SubscriptionAction::Comment(_) => "COMMENT",
            _ => "ALTER SUBSCRIPTION",
        }
    }
}
