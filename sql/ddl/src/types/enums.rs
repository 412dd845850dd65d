//! `CREATE TYPE … AS ENUM`, and changes of labels.

use super::wrong_kind;
use crate::Schema;
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::TypeKind;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, AlterEnum};

impl Schema<'_> {
    pub(crate) async fn create_enum(&mut self, name: &ast::QualifiedName, labels: &[String]) -> Result<()> {
        let mut new = self.new_type(name).await?;
        let mut seen = BTreeSet::new();
        for label in labels {
            if !seen.insert(label) {
                return Err(SqlError::new(
                    state::UNIQUE_VIOLATION,
                    format!("enum label \"{label}\" used more than once"),
                ));
            }
            new.labels.insert(new.label_position(None)?, label.clone());
        }
        self.put_type(new);
        Ok(())
    }

    /// Changes a type's labels.
    ///
    /// # Errors
    /// `42704` if the type does not exist, `42710` for a duplicate label.
    pub(crate) async fn alter_enum(&mut self, name: &ast::QualifiedName, action: &AlterEnum) -> Result<()> {
        let mut changed = (*self.user_type_named(name)?).clone();
        if changed.kind != TypeKind::Enum {
            return Err(wrong_kind(name, "an enum"));
        }

        let number = |label: &str| {
            changed.labels.iter().find(|(_, known)| *known == label).map(|(number, _)| *number).ok_or_else(
                || {
                    SqlError::new(
                        state::INVALID_PARAMETER_VALUE,
                        format!("\"{label}\" is not an existing enum label"),
                    )
                },
            )
        };
        let taken = |label: &str| format!("enum label \"{label}\" already exists");
        let (place, label) = match action {
            AlterEnum::AddLabel { label, if_not_exists: true, .. } if number(label).is_ok() => {
                self.notices.push(format!("{}, skipping", taken(label)));
                return Ok(());
            }
            AlterEnum::AddLabel { label, neighbor, .. } => {
                let neighbor =
                    neighbor.as_ref().map(|(other, is_after)| number(other).map(|other| (other, *is_after)));
                (changed.label_position(neighbor.transpose()?)?, label)
            }
            AlterEnum::RenameLabel { from, to } => (number(from)?, to),
        };
        if number(label).is_ok() {
            return Err(SqlError::new(state::DUPLICATE_OBJECT, taken(label)));
        }
        changed.labels.insert(place, label.clone());
        self.put_type(changed);
        Ok(())
    }
}
