//! `CREATE`, `ALTER`, `DROP` and `COMMENT ON SUBSCRIPTION`.

use super::Lowering;
use super::name::string;
use crate::ast::{Ident, Statement, SubscriptionAction, SubscriptionStatement};
use crate::cst::Node;
use crate::error::Result;
use squawk_parser::SyntaxKind::*;

impl Lowering<'_> {
    /// Nothing depends on a subscription, so `CASCADE` changes nothing.
    pub(super) fn subscription(&mut self, node: Node<'_>) -> Result<Statement> {
        if let Some(server) = node.child(SERVER_CLAUSE) {
            return Err(server.syntax_error());
        }
        let action = match node.kind() {
            CREATE_SUBSCRIPTION => SubscriptionAction::Create {
                connection: string(node.expect(CONNECTION_CLAUSE)?.single()?)?,
                publications: self.subscribed_publications(node)?,
            },
            DROP_SUBSCRIPTION => SubscriptionAction::Drop { if_exists: node.has(IF_EXISTS) },
            COMMENT_ON => SubscriptionAction::Comment(node.child(LITERAL).map(string).transpose()?),
            _ => self.subscription_change(node.exactly::<2>()?[1])?,
        };

        let name = node.descendants().find(|part| matches!(part.kind(), SUBSCRIPTION | SUBSCRIPTION_REF));
        let options = node.descendants().find(|part| part.kind() == ATTRIBUTE_LIST);
        Ok(Statement::Subscription(Box::new(SubscriptionStatement {
            name: self.ident(node.required(name)?)?,
            action,
            options: options.map(|list| self.options(list)).transpose()?.unwrap_or_default(),
        })))
    }

    fn subscription_change(&mut self, node: Node<'_>) -> Result<SubscriptionAction> {
        Ok(match node.kind() {
            CONNECTION_CLAUSE => SubscriptionAction::Connection(string(node.single()?)?),
            SET_PUBLICATION => SubscriptionAction::SetPublications(self.subscribed_publications(node)?),
            ADD_PUBLICATION => SubscriptionAction::AddPublications(self.subscribed_publications(node)?),
            DROP_SUBSCRIPTION_PUBLICATION => {
                SubscriptionAction::DropPublications(self.subscribed_publications(node)?)
            }
            REFRESH_PUBLICATION => SubscriptionAction::Refresh,
            ENABLE_SUBSCRIPTION => SubscriptionAction::Enable(true),
            DISABLE_SUBSCRIPTION => SubscriptionAction::Enable(false),
            SET_OPTIONS => SubscriptionAction::SetOptions,
            SKIP_SUBSCRIPTION => SubscriptionAction::Skip,
            OWNER_TO => SubscriptionAction::Owner(self.role(node.single()?)?),
            SUBSCRIPTION_RENAME_TO => SubscriptionAction::Rename(self.inner_ident(node)?),
            _ => return Err(node.unsupported()),
        })
    }

    fn subscribed_publications(&mut self, node: Node<'_>) -> Result<Vec<Ident>> {
        node.nodes().filter(|part| part.kind() == PUBLICATION_REF).map(|name| self.ident(name)).collect()
    }
}
