//! Learns which argument of a statement is its token, so that a spread database can forward it to that token's leader.
//!
//! The arguments are its parameters, followed by the constants in its text. Whenever the statement runs in its own session, the node
//! records the keys that it uses. If most of them begin with one value, the arguments that equal that value remain candidates. This needs
//! no knowledge of functions and triggers, and a wrong guess costs only time.

use crate::shared::TokenRule;
use crate::{Prepared, Session};
use bytes::Bytes;
use std::borrow::Cow;
use trandb_sql_catalog::definitions::{Catalog, ObjectId};
use trandb_sql_catalog::encoding::{KeyBuilder, LARGE_VALUES, Part};
use trandb_sql_catalog::store::{TokenPrefix, table_of_keyspace};
use trandb_sql_exec::kv::UsedTokens;
use trandb_sql_types::parse::token::{Kind, significant};
use trandb_sql_types::value::{Value, from_text};

/// The statements that a node remembers. At the limit it forgets them all.
const STATEMENTS_MAX: usize = 4096;

/// The arguments that are compared: one for each bit of [`TokenRule::candidates`].
const ARGUMENTS_MAX: usize = 32;

/// The parameters of a statement, and the texts of its constants.
fn arguments<'a>(prepared: &'a Prepared, params: &'a [Value]) -> impl Iterator<Item = Cow<'a, Value>> {
    let constants =
        significant(prepared.source.as_deref().unwrap_or_default()).filter_map(|token| match token.kind {
            Kind::Number => Some(Value::text(token.text.to_owned())),
            Kind::String => Some(Value::text(token.text.trim_matches('\'').replace("''", "'"))),
            _ => None,
        });
    params.iter().map(Cow::Borrowed).chain(constants.map(Cow::Owned)).take(ARGUMENTS_MAX)
}

/// The first key column of a keyspace, unless that is hidden, no longer exists, or says nothing about where a statement should run.
fn first_column(catalog: &Catalog, keyspace: &str) -> Option<Part> {
    let table = catalog.table(table_of_keyspace(keyspace)?).filter(|table| !table.is_reference())?;
    let index = table
        .indexes
        .iter()
        .chain([&table.rows])
        .find(|index| &*index.keyspace == keyspace)
        .filter(|index| !index.options.is_local)?;
    let column =
        index.columns.first().filter(|_| table.has_primary_key() || index.keyspace != table.rows.keyspace)?;
    Some(table.part(column))
}

fn prefix_of(argument: &Value, part: Part) -> Option<Bytes> {
    let value = match argument {
        Value::Text(_) => Cow::Owned(from_text(argument.as_text()?, part.ty).ok()?),
        Value::Int(_) | Value::Uuid(_) | Value::Date(_) | Value::Numeric(_) => Cow::Borrowed(argument),
        _ => return None,
    };
    let mut key = KeyBuilder::default();
    key.push(&value, part);
    Some(key.finish())
}

/// The prefix of more than half of the accesses. Hidden keys and large values do not count, because they follow the others.
fn main_token(mut used: Vec<TokenPrefix>, catalog: &Catalog) -> Option<TokenPrefix> {
    used.retain(|(keyspace, prefix)| {
        !prefix.starts_with(LARGE_VALUES) && first_column(catalog, keyspace).is_some()
    });
    used.sort_by(|left, right| left.1.cmp(&right.1));
    let same = used.chunk_by(|left, right| left.1 == right.1).find(|same| same.len() * 2 > used.len())?;
    same.first().cloned()
}

impl Session {
    /// A key whose leader should run a statement, if the node has learned where its arguments lead.
    pub fn predicted_token(&self, prepared: &Prepared, params: &[Value]) -> Option<TokenPrefix> {
        let TokenRule { keyspace, candidates } =
            self.shared.node.token_rules().get(&self.rule_key(prepared))?.clone();
        let argument = arguments(prepared, params).nth(candidates.trailing_zeros() as usize)?;
        let prefix = prefix_of(&argument, first_column(&self.cached_catalog(), &keyspace)?)?;
        Some((keyspace, prefix))
    }

    /// Records the keys that the next statement uses, for [`Self::learn_token`].
    pub fn record_tokens(&mut self) {
        self.used_tokens = Some(UsedTokens::default());
    }

    /// Updates the rule of a statement that has succeeded, if its keys were recorded.
    pub fn learn_token(&mut self, prepared: &Prepared, params: &[Value]) {
        let Some(used) = self.used_tokens.take() else { return };
        let catalog = self.cached_catalog();
        let observed = main_token(used.take(), &catalog).and_then(|(keyspace, prefix)| {
            let part = first_column(&catalog, &keyspace)?;
            let is_token =
                |(_, argument): &(usize, Cow<'_, Value>)| prefix_of(argument, part).as_ref() == Some(&prefix);
            let candidates = arguments(prepared, params)
                .enumerate()
                .filter(is_token)
                .map(|(position, _)| 1 << position)
                .sum();
            (candidates != 0).then_some(TokenRule { keyspace, candidates })
        });

        let (key, mut rules) = (self.rule_key(prepared), self.shared.node.token_rules());
        let known = rules.remove(&key).map_or(0, |rule| rule.candidates);
        if let Some(mut rule) = observed {
            if rule.candidates & known != 0 {
                rule.candidates &= known;
            }
            if rules.len() >= STATEMENTS_MAX {
                rules.clear();
            }
            rules.insert(key, rule);
        }
    }

    /// Statements with the same text apart from constants share a rule, within a database.
    fn rule_key(&self, prepared: &Prepared) -> (u64, ObjectId) {
        (prepared.text().hash, self.cached_catalog().placement_id())
    }
}
