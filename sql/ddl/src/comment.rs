//! `COMMENT ON`. A table and a trigger hold their comments. Those of other objects are stored beside their owner and privileges.

use super::Schema;
use super::errors::{fail, missing_schema, wrong_object};
use super::names::Target;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::definitions::extensions::Installed;
use trandb_sql_catalog::definitions::{Object, ObjectId, Role};
use trandb_sql_expr::functions::definitions::Constraint;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{CommentObject, Ident, ObjectKind, QualifiedName};

/// An object, and its part: zero, the number of a column, or an OID.
type Subject = (ObjectId, u32);

fn missing(kind: &str, name: &Ident, parent: &QualifiedName) -> SqlError {
    SqlError::new(
        state::UNDEFINED_OBJECT,
        format!("{kind} \"{}\" for table \"{}\" does not exist", name.name, parent.name()),
    )
}

fn set(comments: &mut BTreeMap<u32, String>, part: u32, comment: Option<String>) {
    comments.remove(&part);
    comments.extend(comment.map(|comment| (part, comment)));
}

impl Schema<'_> {
    /// Sets or removes a comment.
    ///
    /// # Errors
    /// The object does not exist, or is of another kind.
    pub(crate) async fn comment(&mut self, object: &CommentObject, comment: Option<&String>) -> Result<()> {
        let comment = comment.filter(|text| !text.is_empty()).cloned();
        let subject = match object {
            CommentObject::Extension(name) => {
                let (_, installed) = self.installed(name)?;
                return self.put_extension(&name.name, Some(Installed { comment, ..installed }));
            }
            CommentObject::Role(name) => {
                let role = self.editor().entry(&name.name)?.role;
                return self.editor().put_role(Role { comment, ..role }).await;
            }
            CommentObject::Object(ObjectKind::Database, name) => {
                return self.comment_on_database(name.name(), comment);
            }
            CommentObject::Trigger { table, name } => {
                return self.comment_on_trigger(table, name, comment.as_deref());
            }
            CommentObject::Object(kind, name) => self.commented_object(*kind, name)?,
            CommentObject::Routine(kind, signature) => (self.find_routine(*kind, signature)?.id, 0),
            CommentObject::Column { table, name } => self.commented_column(table, &name.name)?,
            CommentObject::Constraint { table, name } => {
                let object = self.commented_relation(table)?;
                let found =
                    Constraint::of(&object).into_iter().find(|constraint| constraint.name == name.name);
                (object.id(), found.ok_or_else(|| missing("constraint", name, table))?.id)
            }
            CommentObject::DomainConstraint { domain, name } => {
                let own = self.user_type_named(domain)?;
                let found = own
                    .domain()
                    .and_then(|domain| domain.checks.iter().find(|check| check.name == name.name));
                (own.id, found.ok_or_else(|| missing("constraint", name, domain))?.id)
            }
            CommentObject::Policy { table, name } => {
                let own = self.plain_table(table)?;
                let found = own.security.policies.iter().find(|policy| policy.name == name.name);
                (own.id, found.ok_or_else(|| missing("policy", name, table))?.id)
            }
        };
        self.put_comment(subject, comment);
        Ok(())
    }

    fn put_comment(&mut self, (id, part): Subject, comment: Option<String>) {
        if let Some(mut table) = self.catalog.table(id).cloned() {
            let comments = &mut Arc::make_mut(&mut table).comments;
            comments.retain(|(other, _)| *other != part);
            comments.extend(comment.map(|comment| (part, comment)));
            return self.put(Object::Table(table));
        }
        // The schema `public` has a comment by default, which an empty one hides.
        let comment = comment.or_else(|| (id == self.catalog.own_database_key()).then(String::new));
        let mut access = self.editor().access(id);
        set(&mut access.comments, part, comment);
        self.editor().put_access(id, access);
    }

    fn comment_on_database(&mut self, name: &str, comment: Option<String>) -> Result<()> {
        let key = self.catalog.find_database(name)?;
        let mut database = self.editor().database_access(key);
        set(&mut database.access.comments, 0, comment);
        self.editor().put_database(key, database);
        Ok(())
    }

    fn commented_target(&self, name: &QualifiedName) -> Result<Target> {
        let name = self.catalog.object_name(name)?;
        self.find_target(&name)?
            .ok_or_else(|| self.schema_error(&name).unwrap_or_else(|| SqlError::missing_relation(&name)))
    }

    fn commented_relation(&self, name: &QualifiedName) -> Result<Object> {
        match self.commented_target(name)? {
            Target::Relation(object) => Ok(object),
            Target::Index(..) => wrong_object(format!("\"{}\" is an index", name.name())),
        }
    }

    fn commented_object(&self, kind: ObjectKind, name: &QualifiedName) -> Result<Subject> {
        let target = match kind {
            ObjectKind::Schema => {
                return Ok((self.catalog.schema(name.name()).ok_or_else(|| missing_schema(name.name()))?, 0));
            }
            ObjectKind::Type | ObjectKind::Domain => return Ok((self.user_type_named(name)?.id, 0)),
            ObjectKind::Collation => return Ok((self.own_collation(name)?.id, 0)),
            _ => self.commented_target(name)?,
        };
        // `TABLE` may also name a materialized view.
        if kind != ObjectKind::Table || !matches!(target, Target::Relation(Object::Table(_))) {
            self.require_kind(&target, kind, &self.catalog.object_name(name)?)?;
        }
        Ok(match target {
            Target::Relation(object) => (object.id(), 0),
            Target::Index(table, index) => (table.id, index.id),
        })
    }

    fn commented_column(&self, table: &QualifiedName, name: &str) -> Result<Subject> {
        let object = self.commented_relation(table)?;
        match object.type_members().into_iter().find(|(_, known, _)| *known == name) {
            Some((number, ..)) => Ok((object.id(), number)),
            None => fail(
                state::UNDEFINED_COLUMN,
                format!("column \"{name}\" of relation \"{}\" does not exist", table.name()),
            ),
        }
    }
}
