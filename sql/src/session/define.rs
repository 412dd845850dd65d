//! Statements that change what there is, and what is found out about tables.

use super::{Answer, Session};
use crate::bind::{Binder, ident, kept_query, object_name, settle};
use crate::catalog::{Catalog, Held, Object, ObjectId, Relation, Table, TableStatistics, load, lock_version};
use crate::error::{Result, SqlError, state};
use crate::expr::Environment;
use crate::parse::{NO_DATA, Own, own};
use crate::schema::{Schema, follow_relations, follow_renames, look_at};
use crate::store::Store;
use crate::types::{Modifier, Type};
use sqlparser::ast::{self, AlterIndexOperation, Statement};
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
            (Definition::Statement(Statement::CreateTable(create)), Some(open)) if create.temporary => {
                open.catalog.clone()
            }
            (Definition::Statement(Statement::CreateView(create)), Some(open)) if create.temporary => {
                open.catalog.clone()
            }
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
        let may_rename =
            matches!(what, Definition::Statement(Statement::AlterType(_) | Statement::AlterSchema(_)));
        let may_change_relation =
            matches!(what, Definition::Statement(Statement::AlterTable(_) | Statement::CreateView(_)));
        let is_temporary_only = !environment.authority.rights().is_owner
            && matches!(what, Definition::Statement(statement) if !matches!(statement, Statement::Truncate(_)));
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
            let filled = self.insert_query(&query, &table).await?;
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
        name: Option<&ast::ObjectName>,
        environment: &Environment,
    ) -> Result<()> {
        let catalog = &environment.catalog;
        let tables: Vec<Arc<Table>> = match name {
            None => catalog.tables().cloned().collect(),
            Some(name) => match catalog.relation(&object_name(name)?, &environment.path)? {
                Relation::Table(table) => vec![table],
                _ => {
                    let message = format!("\"{}\" is not a table", object_name(name)?);
                    return Err(SqlError::new(state::WRONG_OBJECT_TYPE, message));
                }
            },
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
    async fn insert_query(&mut self, create: &ast::Query, table: &ast::ObjectName) -> Result<Answer> {
        let Some(Statement::Insert(mut insert)) =
            crate::parse::statements("INSERT INTO made SELECT 1")?.pop()
        else {
            return Err(SqlError::internal("a statement was lost"));
        };
        insert.table = ast::TableObject::TableName(table.clone());
        insert.source = Some(Box::new(create.clone()));
        let statement = Statement::Insert(insert);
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
    Statement(&'a Statement),
    /// New versions of existing objects.
    Objects(Vec<Object>),
    /// What was found out about the rows of tables.
    Statistics(Vec<(ObjectId, TableStatistics)>),
    /// A table has the rows that it is to hold as a materialized view.
    Held(&'a ast::ObjectName, Held),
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
    table: ast::ObjectName,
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

async fn define(statement: &Statement, schema: &mut Schema<'_>) -> Result<Defined> {
    let tag = match statement {
        Statement::CreateTable(create) => match &create.query {
            None => {
                schema.create_table(create).await?;
                "CREATE TABLE"
            }
            Some(query) => {
                let made = schema.table_for(create, &columns(query, schema)?).await?;
                let query = Some(query.clone()).filter(|_| !has_no_data(&create.table_options));
                let fill =
                    made.map(|_| Fill { table: create.name.clone(), query, holds: None, is_new: true });
                return Ok(Defined { tag: "CREATE TABLE AS".to_owned(), fill });
            }
        },
        Statement::CreateIndex(create) => {
            schema.create_index(create).await?;
            "CREATE INDEX"
        }
        Statement::CreateView(create) if create.materialized => {
            return create_materialized(create, schema).await;
        }
        Statement::CreateView(create) => {
            schema.create_view(create).await?;
            "CREATE VIEW"
        }
        Statement::CreateSequence {
            temporary: false,
            if_not_exists,
            name,
            data_type,
            sequence_options,
            owned_by,
        } => {
            let (ty, owner) = (data_type.as_ref(), owned_by.as_ref());
            schema.create_sequence(name, *if_not_exists, ty, sequence_options, owner).await?;
            "CREATE SEQUENCE"
        }
        Statement::CreateSchema { schema_name, if_not_exists, .. } => {
            schema.create_schema(schema_name, *if_not_exists).await?;
            "CREATE SCHEMA"
        }
        Statement::CreateDatabase { db_name, if_not_exists, .. } => {
            schema.create_database(db_name, *if_not_exists).await?;
            "CREATE DATABASE"
        }
        Statement::CreateType { name, representation } => {
            schema.create_type(name, representation.as_ref()).await?;
            "CREATE TYPE"
        }
        Statement::AlterType(alter) => {
            schema.alter_type(alter).await?;
            "ALTER TYPE"
        }
        Statement::AlterTable(alter) => {
            schema.alter_table(alter).await?;
            "ALTER TABLE"
        }
        Statement::AlterIndex { name, operation: AlterIndexOperation::RenameIndex { index_name } } => {
            schema.rename_index(name, index_name).await?;
            "ALTER INDEX"
        }
        Statement::AlterSchema(alter) => {
            schema.alter_schema(alter).await?;
            "ALTER SCHEMA"
        }
        Statement::Drop { object_type, if_exists, names, cascade, table: None, .. } => {
            schema.drop_all(*object_type, names, *if_exists, *cascade).await?;
            return Ok(Defined::tag(&format!("DROP {object_type}")));
        }
        Statement::Truncate(truncate) => {
            schema.truncate(truncate).await?;
            "TRUNCATE TABLE"
        }
        Statement::Comment { object_type, object_name, comment, .. } => {
            schema.comment(*object_type, object_name, comment.as_ref()).await?;
            "COMMENT"
        }
        Statement::Call(call) => match own(call)? {
            Some(own) => return define_own(own, schema).await,
            None => return Err(SqlError::unsupported("CALL")),
        },
        other => {
            let words = crate::parse::first_words(&other.to_string(), 2).join(" ");
            return Err(SqlError::unsupported(words));
        }
    };
    Ok(Defined::tag(tag))
}

/// The columns that a query answers.
fn columns(query: &ast::Query, schema: &Schema<'_>) -> Result<Vec<(String, Type, Modifier)>> {
    let binder = Binder::new(schema.environment, Vec::new());
    let query = settle(binder.query(query, None)?);
    Ok(query.fields.iter().map(|field| (field.name.clone(), field.ty, field.modifier)).collect())
}

fn has_no_data(options: &ast::CreateTableOptions) -> bool {
    let ast::CreateTableOptions::With(options) = options else { return false };
    options
        .iter()
        .any(|option| matches!(option, ast::SqlOption::KeyValue { key, .. } if key.value == NO_DATA))
}

/// It is a table that gets the rows of its query.
async fn create_materialized(create: &ast::CreateView, schema: &mut Schema<'_>) -> Result<Defined> {
    let found = columns(&create.query, schema)?;
    let Some(Statement::CreateTable(mut table)) =
        crate::parse::statements("CREATE TABLE made AS SELECT 1")?.pop()
    else {
        return Err(SqlError::internal("a statement was lost"));
    };
    table.name = create.name.clone();
    table.if_not_exists = create.if_not_exists;
    table.table_options = create.options.clone();
    let named = |(at, (name, ty, modifier)): (usize, (String, Type, Modifier))| {
        (create.columns.get(at).map_or(name, |column| ident(&column.name)), ty, modifier)
    };
    let found: Vec<(String, Type, Modifier)> = found.into_iter().enumerate().map(named).collect();
    let tag = "CREATE MATERIALIZED VIEW".to_owned();
    if schema.table_for(&table, &found).await?.is_none() {
        return Ok(Defined { tag, fill: None });
    }
    let is_there = !has_no_data(&create.options);
    let names = create.columns.iter().map(|column| ident(&column.name)).collect();
    let (query, needs) =
        kept_query(&create.query, &object_name(&create.name)?.name, names, schema.environment)?;
    let held = Held { query, needs, is_there };
    let query = Some(create.query.clone()).filter(|_| is_there);
    Ok(Defined {
        tag,
        fill: Some(Fill { table: create.name.clone(), query, holds: Some(held), is_new: true }),
    })
}

async fn define_own(statement: Own, schema: &mut Schema<'_>) -> Result<Defined> {
    let tag = match statement {
        Own::Owner { kind, name, .. } => {
            schema.give(&kind, &name)?;
            return Ok(Defined::tag(&format!("ALTER {kind}")));
        }
        Own::RenameDatabase { old, new } => {
            schema.rename_database(&old, &new).await?;
            "ALTER DATABASE"
        }
        Own::Sequence { if_exists, wanted, restart } => {
            schema.alter_sequence(if_exists, &wanted, restart).await?;
            "ALTER SEQUENCE"
        }
        Own::Constraints { .. } => {
            return Err(SqlError::internal("SET CONSTRAINTS changes nothing that there is"));
        }
        Own::Refresh { name, with_data } => {
            let held = schema.refresh(&name).await?;
            let query = match crate::parse::statements(&held.query)?.pop() {
                Some(Statement::Query(query)) if with_data => Some(query),
                _ => None,
            };
            let holds = Some(Held { is_there: with_data, ..held });
            let tag = "REFRESH MATERIALIZED VIEW".to_owned();
            return Ok(Defined { tag, fill: Some(Fill { table: name, query, holds, is_new: false }) });
        }
    };
    Ok(Defined::tag(tag))
}
