//! Dispatches a statement to its implementation.

use super::Schema;
use futures_util::future::BoxFuture;
use trandb_sql_catalog::definitions::{MaterializedView, Name, ObjectId};
use trandb_sql_planner::bind::{Binder, Field, Stored, kept_query, settle};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, CreateTableAs, Ddl};

/// A table that the session still has to fill with the rows of a query.
pub struct Fill {
    pub table: ast::QualifiedName,
    /// None if the table stays empty.
    pub query: Option<Box<ast::Query>>,
    /// The materialized view that the table becomes afterwards.
    pub holds: Option<MaterializedView>,
    /// False for `REFRESH`, which does not report the number of rows.
    pub is_new: bool,
    /// The table is a materialized view that still has its old rows, and gets only the difference.
    pub keeps_rows: bool,
}

impl Schema<'_> {
    /// Applies a statement to the catalog. The session runs the elements of `CREATE SCHEMA`.
    pub fn run<'f>(&'f mut self, ddl: &'f Ddl) -> BoxFuture<'f, Result<Option<Fill>>> {
        Box::pin(async move {
            let done = match ddl {
                Ddl::CreateTableAs(create) if super::continuous::is_continuous(create) => {
                    self.create_continuous(create).await
                }
                Ddl::CreateTableAs(create) => return self.create_table_as(create).await,
                Ddl::Refresh { name, with_data, is_concurrent } => {
                    return self.begin_refresh(name, *with_data, *is_concurrent).await.map(Some);
                }
                Ddl::CreateTable(create) => self.create_table(create).await,
                Ddl::AlterTable(alter) => self.alter_table(alter).await,
                Ddl::Truncate(truncate) => self.truncate(truncate).await,
                Ddl::CreateIndex(create) => self.create_index_tree(create).await,
                Ddl::Statistics(statement) => Box::pin(self.run_statistics(statement)).await,
                Ddl::Cluster { table, index } => self.cluster(table.as_ref(), index.as_ref()),
                Ddl::Reindex { kind, name } => self.reindex(*kind, name).await,
                Ddl::CreateGraph { name, is_temporary, elements } => {
                    self.create_graph(name, *is_temporary, elements).await
                }
                Ddl::AlterGraph { name, if_exists, action } => {
                    self.alter_graph(name, *if_exists, action).await
                }
                Ddl::CreateView(create) => self.create_view(create).await,
                Ddl::CreateSequence { name, if_not_exists, is_temporary, is_unlogged, options } => {
                    self.create_sequence(name, *if_not_exists, (*is_temporary, *is_unlogged), options).await
                }
                Ddl::AlterSequence { name, if_exists, options } => {
                    self.alter_sequence(name, *if_exists, options).await
                }

                Ddl::CreateSchema { name, owner, .. }
                    if name.name == "public" && self.catalog.schema("public").is_none() =>
                {
                    self.create_public(owner.as_ref()).await
                }
                Ddl::CreateSchema { name, if_not_exists, .. } => {
                    self.create_schema(&name.name, *if_not_exists).await
                }
                Ddl::CreateDatabase { name, options } => self.create_database(&name.name, options).await,
                Ddl::AlterDatabase { name, action } => self.alter_database(name, action).await,
                Ddl::CreateExtension { name, if_not_exists, schema, version } => {
                    self.create_extension(name, *if_not_exists, schema.as_ref(), version.as_deref())
                }
                Ddl::UpdateExtension { name, version } => self.update_extension(name, version.as_deref()),
                Ddl::DropExtensions { names, if_exists, .. } => self.drop_extensions(names, *if_exists),

                Ddl::CreateEnum { name, labels } => self.create_enum(name, labels).await,
                Ddl::AlterEnum { name, action } => self.alter_enum(name, action).await,
                Ddl::CreateDomain(create) => self.create_domain(create).await,
                Ddl::AlterDomain { name, action } => self.alter_domain(name, action).await,
                Ddl::CreateComposite { name, fields } => self.create_composite(name, fields).await,
                Ddl::AlterComposite { name, actions, cascade } => {
                    self.alter_composite_with_tables(name, actions, *cascade).await
                }
                Ddl::CreateRange { name, attributes } => self.create_range(name, attributes).await,

                Ddl::CreateCollation { name, if_not_exists, attributes } => {
                    self.create_collation(name, *if_not_exists, attributes).await
                }
                Ddl::RefreshCollation(name) => self.refresh_collation(name),
                Ddl::CreateFunction(create) => self.create_function(create).await,
                Ddl::CreateAggregate(create) => self.create_aggregate(create).await,
                Ddl::AlterFunction { kind, function, action } => {
                    self.alter_function(*kind, function, action).await
                }
                Ddl::DropFunctions { kind, functions, if_exists, cascade } => {
                    self.drop_functions(*kind, functions, *if_exists, *cascade).await
                }
                Ddl::CreateTrigger(create) => self.create_trigger(create).await,
                Ddl::RenameTrigger { table, name, to } => self.rename_trigger(table, name, to),
                Ddl::DropTrigger { table, name, if_exists } => self.drop_trigger(table, name, *if_exists),
                Ddl::Publication(statement) => self.publication_statement(statement).await,
                Ddl::CreatePolicy(policy) => self.create_policy(policy).await,
                Ddl::AlterPolicy(policy) => self.alter_policy(policy).await,
                Ddl::RenamePolicy { table, name, to } => self.rename_policy(table, name, to),
                Ddl::DropPolicy { table, name, if_exists } => self.drop_policy(table, name, *if_exists),

                Ddl::Rename { kind, name, if_exists, to } => self.rename(*kind, name, *if_exists, to).await,
                Ddl::SetSchema { kind, name, if_exists, schema } => {
                    self.set_schema(*kind, name, *if_exists, &schema.name).await
                }
                Ddl::SetOwner { kind, name, if_exists, owner } => {
                    self.set_owner(*kind, name, *if_exists, owner).await
                }
                Ddl::Comment { object, text } => self.comment(object, text.as_ref()).await,
                Ddl::Drop(drop) => self.drop_all(drop).await,
            };
            done.map(|()| None)
        })
    }

    async fn create_public(&mut self, owner: Option<&ast::Ident>) -> Result<()> {
        self.set_public_dropped(false).await?;
        match owner.zip(self.catalog.schema("public")) {
            Some((owner, id)) => self.change_owner(id, owner).await,
            None => Ok(()),
        }
    }

    async fn begin_refresh(
        &mut self,
        name: &ast::QualifiedName,
        with_data: bool,
        is_concurrent: bool,
    ) -> Result<Fill> {
        let (view, held) = self.view_to_refresh(name)?;
        let keeps_rows = is_concurrent && with_data && held.is_there;
        if !keeps_rows {
            // It is an ordinary table until it has its rows.
            self.empty(&view, None).await?;
        }
        let query = with_data.then(|| self.as_statement(&held.query).map(Box::new)).transpose()?;
        let holds = (!keeps_rows).then_some(MaterializedView { is_there: with_data, ..held });
        Ok(Fill { table: name.clone(), query, holds, is_new: false, keeps_rows })
    }

    fn as_statement(&self, stored: &str) -> Result<ast::Query> {
        let query =
            trandb_sql_types::parse::stored_query(&Stored::Query.for_statement(stored, self.environment))?;
        Ok(ast::Query { is_stored: true, ..query })
    }

    /// Creates the empty table for a query, or for a materialized view.
    async fn create_table_as(&mut self, create: &CreateTableAs) -> Result<Option<Fill>> {
        let CreateTableAs { table, is_materialized_view, column_names, query, with_data } = create;
        let names: Vec<String> = column_names.iter().map(|column| column.name.clone()).collect();
        let (sources, fields) = {
            let bound =
                settle(Binder::new(self.environment, Vec::new()).with_variables().query(query, None)?);
            (self.policies_read_by(&bound.plan), bound.fields)
        };
        if names.len() > fields.len() {
            return Err(SqlError::new(state::SYNTAX_ERROR, "too many column names were specified"));
        }
        let column =
            |(at, field): (usize, &Field)| self.column_for(names.get(at).unwrap_or(&field.name), field);
        let columns = fields.iter().enumerate().map(column).collect::<Result<_>>()?;
        let Some(schema) = self.table_for(table, columns, sources).await? else { return Ok(None) };

        let stored = is_materialized_view
            .then(|| kept_query(query, table.name.name(), names, self.environment))
            .transpose()?;
        let holds = stored.map(|(query, needs)| MaterializedView { query, needs, is_there: *with_data });
        let mut query = query.clone();
        if self.hides_relation(schema, table.name.name()) {
            *query = self.as_statement(&kept_query(&query, "", Vec::new(), self.environment)?.0)?;
        }
        let table = ast::QualifiedName {
            qualifiers: vec![ast::Ident::quoted(self.catalog.schema_name(schema))],
            last: table.name.last.clone(),
        };
        Ok(Some(Fill { table, query: with_data.then_some(query), holds, is_new: true, keeps_rows: false }))
    }

    /// Whether a new table takes a name by which its own query may read another relation.
    fn hides_relation(&self, schema: ObjectId, name: &str) -> bool {
        let name = Name { schema: None, name: name.to_owned() };
        self.environment.catalog.relation(&name, &self.environment.path).is_ok()
            && self.object_named(&name).is_some_and(|new| new.schema() == schema)
    }
}
