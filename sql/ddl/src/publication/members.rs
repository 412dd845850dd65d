//! The tables and schemas of a publication, with their column lists and row filters.

use crate::Schema;
use crate::errors::{fail, missing_schema, place_of};
use crate::renames::without_qualifier;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::definitions::publications::{Membership, Publication, refuse_compression};
use trandb_sql_catalog::definitions::{FIRST_ID, ObjectId, PUBLIC, Relation, Table};
use trandb_sql_planner::bind::{Stored, columns_in, of_row};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Ident, PublicationObjects, PublicationTable};

fn is_restricted(written: &PublicationTable) -> bool {
    written.filter.is_some() || !written.columns.is_empty()
}

fn not_publishable(name: &str) -> SqlError {
    SqlError::new(state::INVALID_PARAMETER_VALUE, format!("cannot add relation \"{name}\" to publication"))
        .detail("Only permanent, logged tables can be published.")
}

fn already_member<T>(kind: &str, name: &str, publication: &Publication) -> Result<T> {
    fail(
        state::DUPLICATE_OBJECT,
        format!("{kind} \"{name}\" is already member of publication \"{}\"", publication.name),
    )
}

fn column_list(table: &Table, names: &[Ident]) -> Result<BTreeSet<u32>> {
    let mut numbers = BTreeSet::new();
    for Ident { name, .. } in names {
        let column = &table.columns[place_of(table, name)?];
        if column.generated.is_some() {
            return fail(
                state::INVALID_COLUMN_REFERENCE,
                format!("cannot use generated column \"{name}\" in publication column list"),
            );
        }
        if !numbers.insert(column.id) {
            return fail(
                state::DUPLICATE_OBJECT,
                format!("duplicate column \"{name}\" in publication column list"),
            );
        }
    }
    Ok(numbers)
}

impl Schema<'_> {
    /// The tables that a statement names, and their inheritance children. Partitions are members through their ancestors.
    fn listed_tables<'w>(
        &self,
        list: &'w [PublicationTable],
    ) -> Result<Vec<(Arc<Table>, &'w PublicationTable)>> {
        let mut found = BTreeMap::new();
        for written in list {
            let name = self.catalog.object_name(&written.name)?;
            self.environment.authority.require_schema(&name, &self.catalog)?;
            let Relation::Table(named) = self.catalog.relation(&name, &self.environment.path)? else {
                return Err(not_publishable(&name.name));
            };
            let family = if written.only || named.is_partitioned() {
                vec![&named]
            } else {
                self.catalog.descendants(named.id)
            };
            for table in family {
                if let Some((_, earlier)) = found.insert(table.id, (table.clone(), written))
                    && (is_restricted(earlier) || is_restricted(written))
                {
                    let message = format!(
                        "conflicting or redundant column lists or row filters for table \"{}\"",
                        table.name
                    );
                    return fail(state::DUPLICATE_OBJECT, message);
                }
            }
        }
        Ok(found.into_values().collect())
    }

    fn listed_schemas(&self, list: &[Option<Ident>]) -> Result<BTreeSet<ObjectId>> {
        let resolve = |name: &Option<Ident>| match name {
            Some(Ident { name, .. }) => self.catalog.schema(name).ok_or_else(|| missing_schema(name)),
            None => {
                self.environment.path.iter().find_map(|name| self.catalog.schema(name)).ok_or_else(|| {
                    SqlError::new(
                        state::INVALID_SCHEMA_NAME,
                        "no schema has been selected for CURRENT_SCHEMA",
                    )
                })
            }
        };
        list.iter().map(resolve).collect()
    }

    /// The stored text of a row filter. It runs in the sessions of other users, so it may use only built-in immutable functions.
    fn row_filter(&self, table: &Table, condition: &ast::Expr) -> Result<String> {
        let text = Stored::OfRow(table).define(&condition.without_parens().to_string(), self.environment)?;
        let text = without_qualifier(&text, table, self.environment);
        let bound = of_row(table, &text, Some((Type::Bool, Modifier::NONE)), self.environment)?;
        let has_user_type =
            bound.any(&mut |part| part.ty.is_user_defined() || part.modifier.domain().is_some());
        if has_user_type || bound.needs_database() || !bound.is_immutable() {
            return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, "invalid publication WHERE expression")
                .detail("A row filter can use only built-in types and built-in immutable functions."));
        }
        Ok(text)
    }

    pub(super) async fn add_members(
        &mut self,
        publication: &mut Publication,
        objects: &PublicationObjects,
    ) -> Result<()> {
        for schema in self.listed_schemas(&objects.schemas)? {
            let (name, editor) = (self.catalog.schema_name(schema), self.editor());
            editor.require(editor.rights().owns_everything, "must be superuser to publish a schema")?;
            if schema < FIRST_ID && schema != PUBLIC {
                return fail(
                    state::INVALID_PARAMETER_VALUE,
                    format!("cannot add schema \"{name}\" to publication"),
                );
            }
            if publication.schemas.insert(schema, self.next_id().await?).is_some() {
                return already_member("schema", &name, publication);
            }
        }

        for (table, written) in self.listed_tables(&objects.tables)? {
            self.environment.authority.require_owner(table.id, &self.catalog)?;
            if !table.is_publishable() {
                return Err(not_publishable(&table.name));
            }
            if table.membership(publication.id).is_some() {
                return already_member("relation", &table.name, publication);
            }
            let id = self.next_id().await?;
            let filter = written.filter.as_ref().map(|filter| self.row_filter(&table, filter)).transpose()?;
            let membership = Membership {
                id,
                publication: publication.id,
                columns: column_list(&table, &written.columns)?,
                filter_columns: filter
                    .iter()
                    .flat_map(|text| columns_in(text, &table, self.environment))
                    .collect(),
                filter,
            };
            self.edit_table(table.id, |table| table.publications.push(membership))?;
        }
        Ok(())
    }

    pub(super) fn remove_members(
        &mut self,
        publication: &mut Publication,
        objects: &PublicationObjects,
    ) -> Result<()> {
        if objects.tables.iter().any(is_restricted) {
            return fail(
                state::SYNTAX_ERROR,
                "ALTER PUBLICATION ... DROP takes no column list or row filter",
            );
        }
        for (table, _) in self.listed_tables(&objects.tables)? {
            if table.membership(publication.id).is_none() {
                return fail(
                    state::UNDEFINED_OBJECT,
                    format!("relation \"{}\" is not part of the publication", table.name),
                );
            }
            self.remove_membership(table.id, publication.id)?;
        }
        for schema in self.listed_schemas(&objects.schemas)? {
            if publication.schemas.remove(&schema).is_none() {
                let name = self.catalog.schema_name(schema);
                return fail(
                    state::UNDEFINED_OBJECT,
                    format!("schema \"{name}\" is not part of the publication"),
                );
            }
        }
        Ok(())
    }

    fn remove_membership(&mut self, table: ObjectId, publication: ObjectId) -> Result<()> {
        self.edit_table(table, |table| {
            table.publications.retain(|membership| membership.publication != publication)
        })
    }

    pub(super) fn remove_all_tables(&mut self, publication: ObjectId) -> Result<()> {
        let members = self.catalog.permanent_tables().filter(|table| table.membership(publication).is_some());
        let ids: Vec<ObjectId> = members.map(|table| table.id).collect();
        ids.into_iter().try_for_each(|id| self.remove_membership(id, publication))
    }

    /// Checks the rules that relate a publication's options, schemas and tables.
    pub(super) fn check_members(&self, publication: &Publication) -> Result<()> {
        for table in self.catalog.permanent_tables() {
            if self.catalog.publishing(publication, table).is_some() {
                refuse_compression(table)?;
            }
            let Some(Membership { columns, filter, .. }) = table.membership(publication.id) else { continue };
            if !columns.is_empty() && !publication.schemas.is_empty() {
                let message = format!(
                    "table \"{}\" cannot have a column list in a publication with a schema",
                    table.name
                );
                return fail(state::INVALID_PARAMETER_VALUE, message);
            }
            if table.is_partitioned() && !publication.via_root && (filter.is_some() || !columns.is_empty()) {
                let message = format!(
                    "a column list or row filter of partitioned table \"{}\" needs publish_via_partition_root",
                    table.name
                );
                return fail(state::INVALID_PARAMETER_VALUE, message);
            }
        }
        Ok(())
    }
}
