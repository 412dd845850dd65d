//! Conditions on the tokens of label paths.

use super::{SearchColumn, SearchOperator, TokenQuery};
use crate::index::tokens::{self, PathHash};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::ltree::{LabelPattern, Level, Lquery, Ltree, Ltxtquery, Operation};

/// A larger `ltxtquery` makes every row a candidate, which bounds the depth of the condition.
const NODES_MAX: usize = 128;

/// The label of a level that matches exactly one.
fn fixed_label(level: &Level) -> Option<&str> {
    let [pattern] = &level.alternatives[..] else { return None };
    pattern.exact().filter(|_| !level.is_negated && level.bounds() == (1, 1))
}

impl SearchColumn {
    /// An array as the operand stands for any of its elements.
    pub(super) fn ltree(self, operator: SearchOperator, operand: &Value) -> TokenQuery {
        match operand {
            Value::Array(array) => {
                TokenQuery::or(array.elements.iter().map(|element| self.ltree(operator, element)))
            }
            _ if let Some(path) = operand.as_scalar::<Ltree>() => self.relatives(operator, path),
            _ if let Some(query) = operand.as_scalar::<Lquery>() => self.levels(&query.0),
            _ if let Some(query) =
                operand.as_scalar::<Ltxtquery>().filter(|query| query.node_count() <= NODES_MAX) =>
            {
                query.fold(|operation| match operation {
                    Operation::Word(word) => self.label(word),
                    Operation::Not(_) => TokenQuery::All,
                    Operation::And(left, right) => TokenQuery::and([left, right]),
                    Operation::Or(left, right) => TokenQuery::or([left, right]),
                })
            }
            _ => TokenQuery::All,
        }
    }

    fn relatives(self, operator: SearchOperator, path: &Ltree) -> TokenQuery {
        let mut labels = path.labels();
        match operator {
            SearchOperator::ContainedBy => self.descendants(&Vec::from_iter(labels)),
            SearchOperator::Equal => self.token(&labels.fold(PathHash::ROOT, PathHash::member).whole_path()),
            _ => {
                let ancestors =
                    std::iter::successors(Some(PathHash::ROOT), |parent| Some(parent.member(labels.next()?)));
                TokenQuery::or(self.each(ancestors.map(PathHash::whole_path)))
            }
        }
    }

    fn descendants(self, labels: &[&str]) -> TokenQuery {
        match labels {
            [] => TokenQuery::All,
            _ => self.token(&labels.iter().copied().fold(PathHash::ROOT, PathHash::member).token()),
        }
    }

    fn label(self, pattern: &LabelPattern) -> TokenQuery {
        pattern.exact().map_or(TokenQuery::All, |label| self.token(&tokens::of_label(label)))
    }

    fn levels(self, levels: &[Level]) -> TokenQuery {
        let prefix: Vec<&str> = levels.iter().map_while(fixed_label).collect();
        let required = levels[prefix.len()..]
            .iter()
            .filter(|level| !level.is_negated && !level.alternatives.is_empty() && level.bounds().0 > 0)
            .map(|level| TokenQuery::or(level.alternatives.iter().map(|pattern| self.label(pattern))));
        TokenQuery::and(required.chain([self.descendants(&prefix)]))
    }
}
