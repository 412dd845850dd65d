//! Constraints of tables, columns and domains.

use super::Lowering;
use super::operator::operator_name;
use crate::ast::{
    Constraint, ConstraintKind, ConstraintOptions, Exclusion, Ident, IndexKey, References, ReferentialAction,
    SortBy,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

/// Returns whether a constraint is deferrable, and whether it is initially deferred.
pub(super) fn deferral(node: Node<'_>) -> Result<(bool, bool)> {
    let is_deferred = node.has(INITIALLY_DEFERRED_CONSTRAINT_OPTION);
    if is_deferred && node.has(INITIALLY_IMMEDIATE_CONSTRAINT_OPTION)
        || node.has(DEFERRABLE_CONSTRAINT_OPTION) && node.has(NOT_DEFERRABLE_CONSTRAINT_OPTION)
    {
        return Err(ParseError::syntax("conflicting constraint properties", node.offset()));
    }
    match node.child(NOT_DEFERRABLE_CONSTRAINT_OPTION).filter(|_| is_deferred) {
        Some(option) => Err(ParseError::syntax(
            "constraint declared INITIALLY DEFERRED must be DEFERRABLE",
            option.offset(),
        )),
        None => Ok((is_deferred || node.has(DEFERRABLE_CONSTRAINT_OPTION), is_deferred)),
    }
}

pub(super) fn is_deferral(node: Node<'_>) -> bool {
    matches!(
        node.kind(),
        DEFERRABLE_CONSTRAINT_OPTION
            | NOT_DEFERRABLE_CONSTRAINT_OPTION
            | INITIALLY_DEFERRED_CONSTRAINT_OPTION
            | INITIALLY_IMMEDIATE_CONSTRAINT_OPTION
    )
}

impl Lowering<'_> {
    /// Lowers a constraint of a table, or of `column`.
    pub(super) fn constraint(&mut self, node: Node<'_>, column: Option<&Ident>) -> Result<Constraint> {
        let (mut name, mut columns, mut rest) = (None, Vec::from_iter(column.cloned()), Vec::new());
        let (is_deferrable, is_initially_deferred) = deferral(node)?;
        let is_repeated =
            |part: &Node<'_>| node.nodes().filter(|other| other.kind() == part.kind()).count() > 1;
        if let Some(part) =
            node.nodes().filter(|part| column.is_some() && is_deferral(*part)).find(is_repeated)
        {
            return Err(ParseError::syntax(
                format!("multiple {} clauses not allowed", part.feature()),
                part.offset(),
            ));
        }
        let mut options = ConstraintOptions { is_deferrable, is_initially_deferred, ..Default::default() };
        for part in node.nodes().chain(node.items(INDEX_PARAMETERS)).filter(|&part| !is_deferral(part)) {
            match part.kind() {
                CONSTRAINT_NAME_CLAUSE => name = Some(self.inner_ident(part)?),
                CONSTRAINT_COLUMN_REF_LIST | FOREIGN_KEY_COLUMN_LIST if columns.is_empty() => {
                    columns = self.idents(part)?
                }
                NULLS_DISTINCT | NULLS_NOT_DISTINCT if !part.has(DISTINCT_KW) => {
                    return Err(part.syntax_error_after());
                }
                INDEX_PARAMETERS | NULLS_DISTINCT | ENFORCED | MATCH_SIMPLE => {}
                NOT_VALID if column.is_some() => return Err(part.syntax_error()),
                NOT_VALID => options.not_valid = true,
                NO_INHERIT => options.no_inherit = true,
                NULLS_NOT_DISTINCT => options.nulls_not_distinct = true,
                CONSTRAINT_INCLUDE_CLAUSE => options.include = self.idents(part.single()?)?,
                WITH_PARAMS => options.storage = self.options(part.single()?)?,
                CONSTRAINT_INDEX_TABLESPACE => self.tablespace(part)?,
                USING_INDEX_NAME => options.using_index = Some(self.inner_ident(part)?),
                _ => rest.push(part),
            }
        }

        let kind = match (node.kind(), &rest[..]) {
            (CHECK_CONSTRAINT, &[condition]) => {
                ConstraintKind::Check(self.without_subquery(condition, "check constraint")?)
            }
            (EXCLUDE_CONSTRAINT, _) => ConstraintKind::Exclude(Box::new(self.exclusion(&rest)?)),
            (NOT_NULL_CONSTRAINT, _) => return Err(node.unsupported()),
            (_, []) if columns.is_empty() && options.using_index.is_none() => {
                return Err(node.syntax_error_after());
            }
            (PRIMARY_KEY_CONSTRAINT, []) => ConstraintKind::PrimaryKey,
            (UNIQUE_CONSTRAINT, []) => ConstraintKind::Unique,
            (REFERENCES_CONSTRAINT | FOREIGN_KEY_CONSTRAINT, _) if !columns.is_empty() => {
                ConstraintKind::ForeignKey(Box::new(self.references(node, &rest)?))
            }
            _ => return Err(rest.last().unwrap_or(&node).unsupported()),
        };
        let misplaced = match kind {
            ConstraintKind::Check(_) => is_deferrable.then_some("a DEFERRABLE check constraint"),
            ConstraintKind::ForeignKey(_) => options.no_inherit.then_some("NO INHERIT on a foreign key"),
            _ => options.not_valid.then_some("NOT VALID on a constraint with an index"),
        };
        misplaced.map_or(Ok(Constraint { name, columns, kind, options }), |feature| {
            Err(ParseError::unsupported(feature, node.offset()))
        })
    }

    fn exclusion(&mut self, parts: &[Node<'_>]) -> Result<Exclusion> {
        let mut exclusion = Exclusion { method: None, elements: Vec::new(), predicate: None };
        for &part in parts {
            match part.kind() {
                CONSTRAINT_INDEX_METHOD => exclusion.method = Some(self.inner_ident(part)?),
                WHERE_CONDITION_CLAUSE => exclusion.predicate = Some(self.inner_expr(part)?),
                CONSTRAINT_EXCLUSION_LIST => {
                    for element in part.nodes() {
                        let [key, operator] = element.exactly()?;
                        let sort = SortBy { expr: self.expr(key)?, descending: false, nulls_first: None };
                        exclusion
                            .elements
                            .push((IndexKey { sort, operator_class: None }, operator_name(operator)?));
                    }
                }
                _ => return Err(part.unsupported()),
            }
        }
        Ok(exclusion)
    }

    fn references(&mut self, node: Node<'_>, parts: &[Node<'_>]) -> Result<References> {
        let (table, parts) = node.required(parts.split_first())?;
        let (is_deferrable, is_initially_deferred) = deferral(node)?;
        let mut key = References {
            table: self.name(*table)?,
            columns: Vec::new(),
            on_delete: ReferentialAction::NoAction,
            on_update: ReferentialAction::NoAction,
            on_delete_columns: Vec::new(),
            match_full: false,
            is_deferrable,
            is_initially_deferred,
        };
        for action in [ON_DELETE_ACTION, ON_UPDATE_ACTION] {
            if let Some(second) = parts.iter().filter(|part| part.kind() == action).nth(1) {
                return Err(second.syntax_error());
            }
        }
        for &part in parts {
            match part.kind() {
                COLUMN_NAME_REF => key.columns.push(self.ident(part)?),
                FOREIGN_KEY_COLUMN_LIST => key.columns = self.idents(part)?,
                MATCH_FULL => key.match_full = true,
                ON_DELETE_ACTION => {
                    key.on_delete = referential_action(part.single()?)?;
                    key.on_delete_columns =
                        self.optional(part.single()?, COLUMN_REF_LIST, Self::idents)?.unwrap_or_default();
                }
                ON_UPDATE_ACTION if part.single()?.has(COLUMN_REF_LIST) => {
                    return Err(ParseError::unsupported("ON UPDATE with a list of columns", part.offset()));
                }
                ON_UPDATE_ACTION => key.on_update = referential_action(part.single()?)?,
                _ => return Err(part.unsupported()),
            }
        }
        Ok(key)
    }
}

fn referential_action(node: Node<'_>) -> Result<ReferentialAction> {
    Ok(match node.kind() {
        NO_ACTION => ReferentialAction::NoAction,
        RESTRICT => ReferentialAction::Restrict,
        CASCADE => ReferentialAction::Cascade,
        SET_NULL_COLUMNS => ReferentialAction::SetNull,
        SET_DEFAULT_COLUMNS => ReferentialAction::SetDefault,
        _ => return Err(node.unsupported()),
    })
}
