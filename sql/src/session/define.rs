//! Statements that change what there is, and what is found out about tables.

use super::{Answer, Session};
use crate::bind::{Binder, Field, kept_query, object_name, settle};
use crate::catalog::{Catalog, Held, Object, ObjectId, Relation, Table, TableStatistics};
use crate::ddl::{Schema, follow_relations, follow_renames, look_at};
use crate::error::{Result, SqlError, state};
use crate::functions::Environment;
use crate::kv::Store;
use crate::kv::catalog::{load, lock_version};
use crate::parse::ast::{self, CreateTableAs, Ddl, Dml, Statement};
use crate::types::{Modifier, Type};

use std::sync::Arc;

impl Session {
    /// Lets nobody else change what there is until the transaction ends, and learns what others have changed before.
    async fn lock_catalog(&mut self) -> Result<Arc<Catalog>> {
        let Some(open) = &mut self.open else { return Err(without_transaction()) };
        if lock_version(&mut *open.store).await? != open.catalog.version {
            if open.store.sees_one_moment() {
                let message = "could not serialize access due to concurrent update";
                return Err(SqlError::new(state::SERIALIZATION_FAILURE, message));
            }
            open.store.begin_statement().await?;
            let catalog =
                Arc::new(load(&mut *open.store, &open.catalog).await?.with_temporary_of(&open.catalog));
            open.catalog = catalog.clone();
            return self.follow(&catalog).await.map(|()| catalog);
        }
        Ok(open.catalog.clone())
    }

    /// Changes what there is.
    pub(super) async fn define(&mut self, what: Definition<'_>) -> Result<Answer> {
        let catalog = match (&what, &self.open) {
            // A temporary table or view belongs to this session alone, so other sessions need not wait.
            (Definition::Statement(ddl), Some(open)) if creates_temporary(ddl) => open.catalog.clone(),
            _ => self.lock_catalog().await?,
        };
        let environment = self.environment(catalog);
        let Some(open) = &mut self.open else { return Err(without_transaction()) };
        let before = (open.keyspaces.clone(), open.unfilled.clone(), open.own.clone());
        let mut schema = Schema {
            store: &mut *open.store,
            database: &*self.shared.database,
            sequences: &self.shared.sequences,
            environment: &environment,
            catalog: (*open.catalog).clone(),
            keyspaces: before.0,
            notices: Vec::new(),
            unfilled: before.1,
            own: before.2,
            concerns_others: false,
        };
        let may_rename = matches!(
            what,
            Definition::Statement(
                Ddl::AlterEnum { .. }
                    | Ddl::Rename { kind: ast::ObjectKind::Type | ast::ObjectKind::Schema, .. }
            )
        );
        let may_change_relation = matches!(
            what,
            Definition::Statement(
                Ddl::AlterTable(_)
                    | Ddl::CreateView(_)
                    | Ddl::Rename {
                        kind: ast::ObjectKind::View
                            | ast::ObjectKind::MaterializedView
                            | ast::ObjectKind::Sequence,
                        ..
                    }
            )
        );
        let is_temporary_only = !environment.authority.rights().is_owner
            && matches!(what, Definition::Statement(statement) if !matches!(statement, Ddl::Truncate(_)));
        let result = match what {
            Definition::Objects(objects) => put_all(objects, &mut schema).await,
            Definition::Statement(statement) => define(statement, &mut schema).await,
            Definition::Statistics(found) => schema.remember(found).await.map(|()| Defined::tag("")),
            Definition::Held(name, held) => schema.hold(name, held).await.map(|()| Defined::tag("")),
        };
        let finished = match &result {
            // `authorize` has checked the objects that the statement names, and not all that it reaches from them.
            Ok(_) if is_temporary_only && schema.concerns_others => {
                Err(environment.authority.refusal("must be superuser to change permanent objects"))
            }
            Ok(_) => schema.finish().await,
            Err(_) => Ok(()),
        };
        let Schema { catalog, keyspaces, notices, unfilled, own, .. } = schema;
        // What was made is dropped again with the transaction, also after an error.
        (open.keyspaces, open.unfilled, open.own) = (keyspaces, unfilled, own);
        let Defined { tag, fill } = result?;
        finished?;
        open.catalog = Arc::new(catalog);
        open.has_new_catalog = true;
        let after = open.catalog.clone();
        self.notices.extend(notices.into_iter().map(|notice| ("NOTICE", notice)));
        if may_rename {
            let objects = follow_renames(&environment, &after, |catalog| self.environment(Arc::new(catalog)));
            Box::pin(self.define(Definition::Objects(objects))).await?;
        }
        if may_change_relation {
            let views = follow_relations(&environment, &after, |catalog| self.environment(catalog))?;
            if !views.is_empty() {
                Box::pin(self.define(Definition::Objects(views))).await?;
            }
        }
        match fill {
            Some(fill) => self.fill(tag, fill).await,
            None => Ok(Answer::Done(tag)),
        }
    }

    async fn fill(&mut self, tag: String, fill: Fill) -> Result<Answer> {
        let Fill { table, query, holds, is_new } = fill;
        let mut answer = Answer::Done(tag);
        if let Some(query) = query {
            let filled = self.insert_query(query, &table).await?;
            if is_new {
                answer = filled;
            }
        }
        if let Some(held) = holds {
            Box::pin(self.define(Definition::Held(&table, held))).await?;
        }
        Ok(answer)
    }

    /// Finds out about the rows of a table, or of all tables.
    pub(super) async fn analyze(
        &mut self,
        names: &[ast::QualifiedName],
        environment: &Environment,
    ) -> Result<()> {
        let catalog = &environment.catalog;
        let table = |name| match catalog.relation(&object_name(name)?, &environment.path)? {
            Relation::Table(table) => Ok(table),
            _ => Err(SqlError::new(
                state::WRONG_OBJECT_TYPE,
                format!("\"{}\" is not a table", object_name(name)?),
            )),
        };
        let tables = match names {
            [] => catalog.tables().cloned().collect(),
            _ => names.iter().map(table).collect::<Result<_>>()?,
        };
        self.analyze_tables(tables, environment).await
    }

    async fn analyze_tables(&mut self, tables: Vec<Arc<Table>>, environment: &Environment) -> Result<()> {
        let mut found = Vec::with_capacity(tables.len());
        for table in tables {
            let Some(open) = &mut self.open else { return Err(without_transaction()) };
            found.push((table.id, look_at(&mut *open.store, &table, environment).await?));
        }
        self.define(Definition::Statistics(found)).await.map(drop)
    }

    /// Fills a table that was made for a query.
    async fn insert_query(&mut self, query: Box<ast::Query>, table: &ast::QualifiedName) -> Result<Answer> {
        let statement = Statement::Dml(Box::new(Dml::insert(table.clone(), query)));
        let prepared = Box::pin(self.prepare_statement(Some(statement.clone()), Vec::new())).await?;
        match Box::pin(self.run(&prepared, &statement, &[], None)).await? {
            Answer::Done(tag) => Ok(Answer::Done(tag.replace("INSERT 0", "SELECT"))),
            other => Ok(other),
        }
    }

    /// What is to be done beside: another session looks at a table that has changed much. None while a transaction is open.
    pub fn looking(&self) -> Option<impl Future<Output = Result<()>> + Send + 'static> {
        let id = if self.open.is_none() { self.shared.of_node.table_to_look_at() } else { None }?;
        let mut session = Self::new(self.shared.clone(), &self.user, 0);
        Some(async move {
            let done = session.look(id).await;
            session.roll_back().await;
            session.shared.of_node.looked();
            done
        })
    }

    async fn look(&mut self, id: ObjectId) -> Result<()> {
        self.begin(None, None, true, None).await?;
        let environment = self.environment(self.catalog(false).await?);
        let Some(table) = environment.catalog.table(id).cloned() else { return Ok(()) };
        self.analyze_tables(vec![table], &environment).await?;
        self.commit().await
    }
}

fn without_transaction() -> SqlError {
    SqlError::internal("a statement has no transaction")
}

/// A change of what there is.
pub(super) enum Definition<'a> {
    Statement(&'a Ddl),
    /// New versions of existing objects.
    Objects(Vec<Object>),
    /// What was found out about the rows of tables.
    Statistics(Vec<(ObjectId, TableStatistics)>),
    /// A table has the rows that it is to hold as a materialized view.
    Held(&'a ast::QualifiedName, Held),
}

/// What a statement that changes what there is answers, and what it leaves to do.
struct Defined {
    tag: String,
    fill: Option<Fill>,
}

impl Defined {
    fn tag(tag: &str) -> Self {
        Self { tag: tag.to_owned(), fill: None }
    }
}

/// A table that gets the rows of a query.
struct Fill {
    table: ast::QualifiedName,
    /// None where it stays empty.
    query: Option<Box<ast::Query>>,
    /// It is a materialized view, which others may not write to.
    holds: Option<Held>,
    /// The client is told how many rows a new table has.
    is_new: bool,
}

async fn put_all(objects: Vec<Object>, schema: &mut Schema<'_>) -> Result<Defined> {
    for object in objects {
        schema.put(object).await?;
    }
    Ok(Defined::tag(""))
}

fn creates_temporary(ddl: &Ddl) -> bool {
    match ddl {
        Ddl::CreateTable(table) | Ddl::CreateTableAs(CreateTableAs { table, .. }) => table.is_temporary,
        Ddl::CreateView(view) => view.is_temporary,
        _ => false,
    }
}

async fn define(ddl: &Ddl, schema: &mut Schema<'_>) -> Result<Defined> {
    let mut fill = None;
    match ddl {
        Ddl::CreateTable(create) => drop(schema.create_table(create).await?),
        Ddl::CreateTableAs(create) => fill = create_table_as(create, schema).await?,
        Ddl::CreateIndex(create) => schema.create_index(create).await?,
        Ddl::CreateView(create) => schema.create_view(create).await?,
        Ddl::CreateSequence { name, if_not_exists, options } => {
            schema.create_sequence(name, *if_not_exists, options).await?
        }
        Ddl::CreateSchema { name, if_not_exists, .. } => {
            schema.create_schema(&name.name, *if_not_exists).await?
        }
        Ddl::CreateDatabase { name, if_not_exists, options } => {
            schema.create_database(&name.name, *if_not_exists, options).await?
        }
        Ddl::CreateEnum { name, labels } => schema.create_enum(name, labels).await?,
        Ddl::AlterTable(alter) => schema.alter_table(alter).await?,
        Ddl::AlterSequence { name, if_exists, options } => {
            schema.alter_sequence(name, *if_exists, options).await?
        }
        Ddl::AlterEnum { name, action } => schema.alter_enum(name, action).await?,
        Ddl::Rename { kind, name, if_exists, to } => schema.rename(*kind, name, *if_exists, to).await?,
        Ddl::SetOwner { kind, name, if_exists, .. } => schema.set_owner(*kind, name, *if_exists)?,
        Ddl::Drop(drop) => schema.drop_all(drop).await?,
        Ddl::Truncate(truncate) => schema.truncate(truncate).await?,
        Ddl::Comment { object, text } => schema.comment(object, text.as_ref()).await?,
        Ddl::Refresh { name, with_data } => {
            let held = schema.refresh(name).await?;
            let query =
                with_data.then(|| crate::parse::stored_query(&held.query).map(Box::new)).transpose()?;
            fill = Some(Fill {
                table: name.clone(),
                query,
                holds: Some(Held { is_there: *with_data, ..held }),
                is_new: false,
            });
        }
    }
    Ok(Defined { tag: ddl.command(), fill })
}

/// Creates the empty table for a query, or for a materialized view.
async fn create_table_as(create: &CreateTableAs, schema: &mut Schema<'_>) -> Result<Option<Fill>> {
    let CreateTableAs { table, is_materialized_view, column_names, query, with_data } = create;
    let names: Vec<String> = column_names.iter().map(|column| column.name.clone()).collect();
    let fields = settle(Binder::new(schema.environment, Vec::new()).query(query, None)?).fields;
    if names.len() > fields.len() {
        return Err(SqlError::new(state::SYNTAX_ERROR, "too many column names were specified"));
    }
    let column = |(at, field): (usize, &Field)| {
        (names.get(at).unwrap_or(&field.name).clone(), field.ty, field.modifier)
    };
    let columns: Vec<(String, Type, Modifier)> = fields.iter().enumerate().map(column).collect();
    if schema.table_for(table, &columns).await?.is_none() {
        return Ok(None);
    }

    let stored = is_materialized_view
        .then(|| kept_query(query, table.name.name(), names, schema.environment))
        .transpose()?;
    let holds = stored.map(|(query, needs)| Held { query, needs, is_there: *with_data });
    Ok(Some(Fill { table: table.name.clone(), query: with_data.then(|| query.clone()), holds, is_new: true }))
}
