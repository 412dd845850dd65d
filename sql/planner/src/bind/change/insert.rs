//! `INSERT` and `COPY FROM`.

use super::assign::assigned_place;
use super::target::{Draft, Target};
use crate::bind::select::refuse_aggregates;
use crate::bind::{Binder, Field, Scope, scope};
use trandb_sql_catalog::definitions::{Column, Identity, PolicyCommand, Relation, Table, TriggerEvent};
use trandb_sql_expr::functions::has_constrained_members;
use trandb_sql_expr::plan::{Change, ChangeKind, Expr, Kind, Plan, TargetKind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Accessor, Ident, QueryBody};
use trandb_sql_types::value::Value;

/// The column list of an `INSERT`.
pub(super) struct ColumnList<'a> {
    table: &'a Table,
    /// The position of each item's column, and the subscripts and fields after it.
    items: Vec<(usize, &'a [Accessor])>,
    is_written: bool,
    pub(super) overrides_identity: bool,
    pub(super) overrides_user_value: bool,
}

impl<'a> ColumnList<'a> {
    /// No names stand for all columns.
    pub(super) fn new(
        binder: &Binder<'_>,
        table: &'a Table,
        names: &[Ident],
        accessors: &'a [Vec<Accessor>],
    ) -> Result<Self> {
        let mut items: Vec<(usize, &[Accessor])> = Vec::new();
        for (position, name) in names.iter().enumerate() {
            let (place, path) =
                assigned_place(binder, table, name, accessors.get(position).map_or(&[], Vec::as_slice))?;
            if items.iter().any(|(known, other)| *known == place && (path.is_empty() || other.is_empty())) {
                return Err(SqlError::new(
                    state::DUPLICATE_COLUMN,
                    format!("column \"{}\" specified more than once", name.name),
                ));
            }
            items.push((place, path));
        }
        if names.is_empty() {
            items.extend(
                (0..table.columns.len())
                    .filter(|&place| table.columns[place].is_visible())
                    .map(|place| (place, &[][..])),
            );
        }
        Ok(Self {
            table,
            items,
            is_written: !names.is_empty(),
            overrides_identity: false,
            overrides_user_value: false,
        })
    }

    fn check_width(&self, width: usize) -> Result<()> {
        if width > self.items.len() {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                "INSERT has more expressions than target columns",
            ));
        }
        if width < self.items.len() && self.is_written {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                "INSERT has more target columns than expressions",
            ));
        }
        Ok(())
    }

    fn check_writable(&self, column: &Column) -> Result<()> {
        let what = match column.identity {
            _ if column.generated.is_some() => "a generated column",
            Some(Identity::Always) if !self.overrides_identity => {
                "an identity column defined as GENERATED ALWAYS"
            }
            _ => return Ok(()),
        };
        let message = format!("cannot insert a non-DEFAULT value into column \"{}\"", column.name);
        Err(SqlError::new(state::GENERATED_ALWAYS, message)
            .detail(format!("Column \"{}\" is {what}.", column.name)))
    }
}

fn null_of(column: &Column) -> Expr {
    Expr::with_modifier(Kind::Const(Value::Null), column.ty(), column.modifier())
}

/// Merges a single row of `VALUES` with the defaults if their order matters. PostgreSQL evaluates both in the order of the columns.
pub(super) fn in_column_order(source: &mut Plan, places: &mut Vec<usize>, defaults: &mut Vec<(usize, Expr)>) {
    if let Plan::Values(rows) = source
        && let [row] = &mut rows[..]
        && row.iter().any(|value| value.needs_database() || value.has_effects())
    {
        let mut all: Vec<(usize, Expr)> =
            places.drain(..).zip(row.drain(..)).chain(defaults.drain(..)).collect();
        all.sort_by_key(|(place, _)| *place);
        (*places, *row) = all.into_iter().unzip();
    }
}

impl Binder<'_> {
    pub(super) fn insert(
        &self,
        target: &Target,
        insert: &ast::Insert,
        scope: &mut Scope<'_>,
    ) -> Result<Draft> {
        let mut list = ColumnList::new(self, &target.table, &insert.columns, &insert.accessors)?;
        (list.overrides_identity, list.overrides_user_value) =
            (insert.overrides_identity, insert.overrides_user_value);
        let (places, source) = match &insert.source {
            None => (Vec::new(), Plan::Nothing),
            Some(query)
                if !query.has_clauses()
                    && let QueryBody::Values(rows) = &query.body =>
            {
                self.insert_values(&list, rows)?
            }
            Some(query) => {
                if query
                    .with
                    .iter()
                    .flat_map(|with| &with.ctes)
                    .any(|cte| matches!(cte.body, ast::CteBody::Dml(_)))
                {
                    let message =
                        "WITH clause containing a data-modifying statement must be at the top level";
                    self.refuse_if_strict(state::FEATURE_NOT_SUPPORTED, message)?;
                }
                let mut found = self.open_query(query, None, &self.base().named)?;
                for (column, &(place, path)) in list.items.iter().enumerate().take(found.fields.len()) {
                    if found.fields[column].ty == Type::Unknown {
                        let part = self.subscripts(null_of(&target.table.columns[place]), path, &self.base());
                        part.iter().try_for_each(|part| self.infer_column(&mut found, column, part.ty))?;
                    }
                }
                let found = self.settle_parameters(found)?;
                let values = scope::columns(&found.fields).into_iter().map(Some).collect();
                let (places, exprs) = self.new_row(&list, values, &self.base())?.into_iter().unzip();
                (places, found.plan.project(exprs))
            }
        };
        let (conflict, arbiter) = insert
            .on_conflict
            .as_ref()
            .map(|conflict| self.conflict(target, conflict, scope))
            .transpose()?
            .unzip();

        // `RETURNING xmax = 0` tells an inserted row from an updated one.
        if target.kind != TargetKind::View && target.table.column_named("xmax").is_none() {
            let table = scope.fields.first().and_then(|field| field.table.clone());
            scope.fields.push(Field {
                table,
                is_hidden: true,
                is_nameable: true,
                ..Field::new("xmax", Type::Xid, Modifier::NONE)
            });
        }
        let kind = ChangeKind::Insert { source, places, defaults: Vec::new(), conflict };
        Ok(Draft { arbiter: arbiter.flatten(), ..Draft::new(target, kind) })
    }

    fn insert_values(&self, list: &ColumnList<'_>, written: &[Vec<ast::Expr>]) -> Result<(Vec<usize>, Plan)> {
        let (scope, mut width) = (self.base(), None);
        let (mut places, mut rows) = (Vec::new(), Vec::with_capacity(written.len()));
        for row in written {
            let values = self.values_or_defaults(row, &scope, "VALUES")?;
            if *width.get_or_insert(values.len()) != values.len() {
                return Err(SqlError::new(state::SYNTAX_ERROR, "VALUES lists must all be the same length"));
            }
            rows.push(self.new_row(list, values, &scope)?);
        }
        places.extend(rows.first().into_iter().flatten().map(|(place, _)| *place));
        Ok((
            places,
            Plan::Values(
                rows.into_iter().map(|row| row.into_iter().map(|(_, value)| value).collect()).collect(),
            ),
        ))
    }

    /// Binds a list of values, with `t.*` expanded. None stands for `DEFAULT`.
    pub(super) fn values_or_defaults(
        &self,
        written: &[ast::Expr],
        scope: &Scope<'_>,
        clause: &str,
    ) -> Result<Vec<Option<Expr>>> {
        let mut values = Vec::with_capacity(written.len());
        for item in written {
            if *item == ast::Expr::Default {
                values.push(None);
                continue;
            }
            if let ast::Expr::Literal(..) = item {
                values.push(Some(self.expr(item, scope)?));
                continue;
            }
            let exprs = self.expr_list(std::slice::from_ref(item), scope)?;
            refuse_aggregates(&exprs, clause)?;
            values.extend(exprs.into_iter().map(Some));
        }
        Ok(values)
    }

    /// Returns one value for each listed column, by its position.
    pub(super) fn new_row(
        &self,
        list: &ColumnList<'_>,
        values: Vec<Option<Expr>>,
        scope: &Scope<'_>,
    ) -> Result<Vec<(usize, Expr)>> {
        list.check_width(values.len())?;
        let mut row: Vec<(usize, Expr)> = Vec::with_capacity(values.len());
        for (&(place, path), value) in list.items.iter().zip(values) {
            let column = &list.table.columns[place];
            let value = value.filter(|_| !list.overrides_user_value || column.identity.is_none());
            value.iter().try_for_each(|_| list.check_writable(column))?;
            let value = match path {
                [] => self.assigned(column, value)?,
                _ => {
                    let earlier = row.extract_if(.., |(known, _)| *known == place).next();
                    self.assigned_part(
                        earlier.map_or_else(|| null_of(column), |(_, expr)| expr),
                        path,
                        value,
                        scope,
                    )?
                }
            };
            row.push((place, value));
        }
        Ok(row)
    }

    /// The default of a column or of its domain. None stands for a NULL that needs no check.
    pub(super) fn column_default(&self, column: &Column) -> Result<Option<Expr>> {
        if column.is_dropped || column.generated.is_some() {
            return Ok(None);
        }
        let (ty, modifier) = (column.ty(), column.modifier());
        match column.default.as_deref().or_else(|| self.environment.catalog.domain_default(modifier)) {
            Some(text) => self.default(text, ty, modifier).map(Some),
            None => modifier
                .domain()
                .map(|_| self.assigned(column, Some(Expr::value(Value::Null, ty))))
                .transpose(),
        }
    }

    pub(super) fn default_or_null(&self, column: &Column) -> Result<Expr> {
        Ok(self.column_default(column)?.unwrap_or_else(|| null_of(column)))
    }

    /// Adds the defaults of the columns that are neither `given` nor among `values`.
    pub(super) fn add_defaults(
        &self,
        table: &Table,
        given: &[usize],
        values: &mut Vec<(usize, Expr)>,
    ) -> Result<()> {
        for (place, column) in table.columns.iter().enumerate() {
            if !given.contains(&place) && values.iter().all(|(known, _)| *known != place) {
                values.extend(self.column_default(column)?.map(|default| (place, default)));
            }
        }
        Ok(())
    }

    /// Binds `COPY FROM` as an insert of the rows with the number `input`.
    pub fn copy_from(&self, relation: Relation, names: &[Ident], input: usize) -> Result<Change> {
        let target = match &relation {
            Relation::View(view) if !view.has_instead_trigger(TriggerEvent::Insert) => {
                return Err(SqlError::new(
                    state::WRONG_OBJECT_TYPE,
                    format!("cannot copy to view \"{}\"", view.name),
                ));
            }
            _ => self.target(relation, false, Some(TriggerEvent::Insert))?,
        };
        let table = &target.table;
        let mut places: Vec<usize> =
            ColumnList::new(self, table, names, &[])?.items.iter().map(|(place, _)| *place).collect();
        places.retain(|place| !names.is_empty() || table.columns[*place].generated.is_none());
        // The parser applies lengths and precisions, but not domains or the constraints of fields.
        let value = |(position, place): (usize, &usize)| {
            let column = &table.columns[*place];
            let value = Expr::column(position, column.ty(), Modifier::NONE);
            if column.modifier().domain().is_none() && !has_constrained_members(column.ty()) {
                return value;
            }
            Expr::with_modifier(
                Kind::Cast { expr: Box::new(value), is_explicit: false },
                column.ty(),
                column.modifier(),
            )
        };
        let source = Plan::Named { id: input, width: places.len() }
            .project(places.iter().enumerate().map(value).collect());
        let change = self.resolve_target(
            &target,
            Draft::new(&target, ChangeKind::Insert { source, places, defaults: Vec::new(), conflict: None }),
        )?;
        if target.kind != TargetKind::View && !self.policies(table, PolicyCommand::Insert, true)?.is_empty() {
            let message = "COPY FROM not supported with row-level security";
            return Err(
                SqlError::new(state::FEATURE_NOT_SUPPORTED, message).hint("Use INSERT statements instead.")
            );
        }
        Ok(change)
    }

    /// Binds the `WHERE` of `COPY FROM`, over a row with its defaults.
    pub fn copy_condition(&self, table: &Table, condition: &ast::Expr) -> Result<Expr> {
        let mut fields = crate::bind::from::table_fields(table, &table.name);
        for (field, column) in fields.iter_mut().zip(&table.columns) {
            field.denied = column
                .generated
                .as_ref()
                .map(|_| SqlError::unsupported("a generated column in a COPY FROM WHERE condition"));
        }
        let condition = self.condition(condition, &Scope { fields, ..Scope::default() }, "WHERE")?;
        if condition.any(&mut |part| part.subplan().is_some()) {
            return Err(SqlError::new(
                state::FEATURE_NOT_SUPPORTED,
                "cannot use subquery in COPY FROM WHERE condition",
            ));
        }
        Ok(condition)
    }
}
