//! Automatically updatable views: a change of the view becomes a change of the one relation that it selects from.

use super::assigned_twice;
use super::target::{Draft, Filter, Target};
use crate::bind::from::rename;
use crate::bind::select::refuse_aggregates;
use crate::bind::{Binder, Scope};
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Column, Relation, Table, TriggerEvent, View};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{ChangeKind, CheckedRow, Conflict, Expr, Kind, RowCheck, TargetKind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Distinct, QueryBody, SelectItem, TableRef};

/// The relation under a view, with the view's columns and condition as expressions on its rows.
pub(super) struct ViewBase {
    pub(super) target: Target,
    outputs: Vec<Expr>,
    condition: Option<Expr>,
}

/// The kind of views that are not automatically updatable, as the subject of a sentence.
type Obstacle = &'static str;

const NOT_ONE_RELATION: Obstacle = "Views that do not select from a single table or view";
const NO_COLUMNS: Obstacle = "Views that have no updatable columns";

impl ViewBase {
    /// The position in the base relation of an updatable column.
    fn place(&self, column: usize) -> Option<usize> {
        self.outputs.get(column)?.as_column().filter(|place| *place < self.target.table.columns.len())
    }

    /// The positions of the base relation's columns that the view reads.
    pub(super) fn read_places(&self) -> Vec<usize> {
        let mut places = Vec::new();
        self.outputs
            .iter()
            .chain(&self.condition)
            .for_each(|expr| expr.columns(0, &mut |place| places.push(place)));
        places
    }

    fn has_updatable_column(&self) -> bool {
        (0..self.outputs.len()).any(|column| self.place(column).is_some())
    }
}

/// Returns a table without storage that has the OID, columns, defaults and triggers of a view.
pub fn view_as_table(view: &View, catalog: &Catalog) -> Table {
    let column = |(id, (name, ty, modifier)): (u32, &(String, u32, i32))| {
        let default = view.defaults.iter().find(|(column, _)| *column == id).map(|(_, text)| text.clone());
        let mut column =
            Column { id, name: name.clone(), default, collation: view.collation(id), ..Column::default() };
        column.set_type(catalog.type_of(*ty).unwrap_or(Type::Text), Modifier(*modifier));
        column
    };
    let (columns, triggers) = ((1..).zip(&view.columns).map(column).collect(), view.triggers.clone());
    Table { id: view.id, schema: view.schema, name: view.name.clone(), columns, triggers, ..Table::default() }
}

/// Returns the `SELECT` of a query that has no clause which combines or limits rows.
fn simple_select(query: &ast::Query) -> Result<(&ast::Select, &TableRef), Obstacle> {
    let select = match &query.body {
        _ if query.with.is_some() => return Err("Views containing WITH"),
        _ if query.limit.is_some() || query.offset.is_some() => {
            return Err("Views containing LIMIT or OFFSET");
        }
        QueryBody::Paren(inner) => return simple_select(inner),
        QueryBody::Select(select) => select,
        QueryBody::SetOperation { .. } => return Err("Views containing UNION, INTERSECT, or EXCEPT"),
        QueryBody::Values(_) => return Err(NOT_ONE_RELATION),
    };
    match &select.from[..] {
        _ if select.distinct != Distinct::All => Err("Views containing DISTINCT"),
        _ if !select.group_by.is_empty() => Err("Views containing GROUP BY"),
        _ if select.having.is_some() => Err("Views containing HAVING"),
        [item] if item.joins.is_empty() => match (&item.first, &select.items[..]) {
            // A view with a column list is stored in this form. Any other `*` is expanded.
            (TableRef::Subquery { query, .. }, [SelectItem::Star { .. }]) if select.condition.is_none() => {
                simple_select(query)
            }
            (relation, _) => Ok((select, relation)),
        },
        _ => Err(NOT_ONE_RELATION),
    }
}

fn verb(event: TriggerEvent) -> &'static str {
    match event {
        TriggerEvent::Insert => "insert into",
        TriggerEvent::Update => "update",
        TriggerEvent::Delete | TriggerEvent::Truncate => "delete from",
    }
}

impl Binder<'_> {
    /// Binds the parts of a view. `target` resolves its relation, given whether it has `ONLY`.
    fn split_view(
        &self,
        view: &View,
        target: &dyn Fn(Relation, bool) -> Result<Target>,
    ) -> Result<Result<ViewBase, Obstacle>> {
        let query = trandb_sql_types::parse::stored_query(&view.query)?;
        let (select, name, alias, only) = match simple_select(&query) {
            Ok((select, TableRef::Table { name, alias, only, sample: None })) => (select, name, alias, *only),
            other => return Ok(Err(other.err().unwrap_or(NOT_ONE_RELATION))),
        };
        let relation = self.find_relation(&self.environment.catalog.object_name(name)?)?;
        if !matches!(relation, Relation::View(_))
            && !matches!(&relation, Relation::Table(table) if table.holds.is_none())
        {
            return Ok(Err(NOT_ONE_RELATION));
        }
        let bind = || {
            let target = target(relation, only)?;
            let mut scope = Scope { fields: target.fields(name.name()), ..Scope::default() };
            scope.windows = crate::bind::window::windows(&select.windows)?.into();
            rename(&mut scope.fields, alias.as_ref(), Some(name.name()))?;
            let outputs = self.outputs(&select.items, &scope)?.0;
            if refuse_aggregates(&outputs, "a view").is_err() {
                return Ok(Err("Views that return aggregate, window or set-returning functions"));
            }
            let outputs = outputs.into_iter().map(|output| self.settled(output)).collect::<Result<_>>()?;
            Ok(Ok(ViewBase {
                target,
                outputs,
                condition: self.where_clause(select.condition.as_ref(), &scope)?,
            }))
        };
        self.as_owner_of(view, || self.elsewhere(|| self.nested(bind)))
    }

    /// Returns the relation that a change of a view goes to, unless a trigger handles it. The columns of `table`, which stands for the
    /// view, get the properties of those beneath them.
    pub(super) fn view_base(
        &self,
        view: &View,
        table: &mut Table,
        event: TriggerEvent,
    ) -> Result<Option<Box<ViewBase>>> {
        if view.has_instead_trigger(event) {
            return Ok(None);
        }
        let base = self.split_view(view, &|relation, only| self.target(relation, only, Some(event)))?;
        let base = base.and_then(|base| {
            (event == TriggerEvent::Delete || base.has_updatable_column()).then_some(base).ok_or(NO_COLUMNS)
        });
        let base = base.map_err(|obstacle| {
            SqlError::new(
                state::OBJECT_NOT_IN_PREREQUISITE_STATE,
                format!("cannot {} view \"{}\"", verb(event), view.name),
            )
            .detail(format!("{obstacle} are not automatically updatable."))
            .hint(format!("Provide an INSTEAD OF {} trigger.", event.keyword()))
        })?;
        for (position, column) in table.columns.iter_mut().enumerate() {
            let Some(below) = base.place(position).map(|place| &base.target.table.columns[place]) else {
                continue;
            };
            (column.generated, column.identity) = (below.generated.clone(), below.identity);
            if column.default.is_none() && (event == TriggerEvent::Insert || below.identity.is_some()) {
                column.default.clone_from(&below.default);
            }
        }
        Ok(Some(Box::new(base)))
    }

    /// Turns a draft for a view into one for the view's base relation.
    pub(super) fn rewrite_for_base(&self, view: &View, base: &ViewBase, draft: &mut Draft) -> Result<()> {
        let change = &mut draft.change;
        if let ChangeKind::Insert { places, defaults, .. } = &mut change.kind {
            for place in view.defaults.iter().map(|(column, _)| *column as usize - 1) {
                if !places.contains(&place) && defaults.iter().all(|(known, _)| *known != place) {
                    defaults.push((place, self.default_or_null(&change.table.columns[place])?));
                }
            }
            let all = places.iter_mut().chain(defaults.iter_mut().map(|(place, _)| place));
            move_places(all, view, base, TriggerEvent::Insert)?;
        }
        if let ChangeKind::Update { assignments, .. }
        | ChangeKind::Insert { conflict: Some(Conflict { update: Some(assignments), .. }), .. } =
            &mut change.kind
        {
            move_places(
                assignments.iter_mut().flat_map(|(places, _)| places),
                view,
                base,
                TriggerEvent::Update,
            )?;
        }

        let has_excluded = matches!(change.kind, ChangeKind::Insert { .. });
        let filters = draft.filters.iter_mut().map(|filter| &mut filter.condition);
        let checks = draft.checks.iter_mut().map(|check| &mut check.condition);
        let arbiter = draft.arbiter.iter_mut().flat_map(|arbiter| arbiter.exprs_mut());
        for expr in change.exprs_mut().into_iter().chain(filters).chain(checks).chain(arbiter) {
            self.substitute_outputs(expr, base, has_excluded)?;
        }
        (change.table, change.target) = (base.target.table.clone(), base.target.kind);

        draft.is_cascaded |= view.option("check_option") == Some("cascaded");
        let is_barrier = view.option("security_barrier") == Some("true");
        if base.condition.is_some() || is_barrier {
            let condition = base
                .condition
                .clone()
                .unwrap_or_else(|| Expr::value(trandb_sql_types::value::Value::Bool(true), Type::Bool));
            if draft.is_cascaded || view.option("check_option").is_some() {
                let error = SqlError::new(
                    state::WITH_CHECK_OPTION_VIOLATION,
                    format!("new row violates check option for view \"{}\"", view.name),
                );
                draft
                    .checks
                    .insert(0, RowCheck { row: CheckedRow::Written, condition: condition.clone(), error });
            }
            // An upsert finds its row through a constraint, which knows no filters.
            if has_excluded && draft.change.performs(TriggerEvent::Update) {
                let error = SqlError::new(
                    state::OBJECT_NOT_IN_PREREQUISITE_STATE,
                    format!("conflicting row is not visible through view \"{}\"", view.name),
                );
                let row = CheckedRow::Existing(TriggerEvent::Update);
                draft.checks.insert(0, RowCheck { row, condition: condition.clone(), error });
            }
            draft.filters.insert(0, Filter { condition, is_barrier });
        }
        Ok(())
    }

    /// Replaces the view's columns by their expressions. With `has_excluded`, a second row of the view follows the first.
    fn substitute_outputs(&self, expr: &mut Expr, base: &ViewBase, has_excluded: bool) -> Result<()> {
        let (width, base_width) = (base.outputs.len(), base.target.width());
        let mut failure = None;
        expr.replace(0, &mut |part, depth| match part.kind {
            Kind::Column { level, index } if level == depth && (index < width || has_excluded) => {
                let output =
                    self.copy(&base.outputs[index % width]).map_err(|error| failure = Some(error)).ok()?;
                let mut output = output.moved(&|place| index / width * base_width + place);
                output.shift_levels(0, depth.cast_signed());
                Some(output)
            }
            Kind::Column { level, index } if level == depth => {
                Some(Expr { kind: Kind::Column { level, index: index - width + base_width }, ..*part })
            }
            _ => None,
        });
        failure.map_or(Ok(()), Err)
    }

    /// Binds a view and the views under it without regard to triggers. The last target has no base.
    fn automatic_target(&self, relation: Relation, only: bool) -> Result<Target> {
        let Relation::View(view) = &relation else { return self.target(relation, only, None) };
        let base = self
            .split_view(view, &|relation, only| self.automatic_target(relation, only))?
            .ok()
            .map(Box::new);
        Ok(Target {
            table: Arc::new(view_as_table(view, &self.environment.catalog)),
            kind: TargetKind::View,
            base,
            relation,
        })
    }
}

/// Replaces the positions of assigned view columns by those in the base relation.
fn move_places<'a>(
    places: impl Iterator<Item = &'a mut usize>,
    view: &View,
    base: &ViewBase,
    event: TriggerEvent,
) -> Result<()> {
    let mut seen = BTreeSet::new();
    for place in places {
        *place = base.place(*place).ok_or_else(|| {
            let message = format!(
                "cannot {} column \"{}\" of view \"{}\"",
                verb(event),
                view.columns[*place].0,
                view.name
            );
            SqlError::new(state::FEATURE_NOT_SUPPORTED, message)
                .detail("Only the columns of its base relation are updatable.")
        })?;
        if !seen.insert(*place) {
            return Err(assigned_twice(&base.target.table.columns[*place].name));
        }
    }
    Ok(())
}

/// Fails unless a view can have a check option.
pub fn check_updatable(view: &View, environment: &Environment) -> Result<()> {
    let binder = Binder::stored(environment);
    let obstacle = match binder.split_view(view, &|relation, only| binder.automatic_target(relation, only))? {
        Ok(base) if base.has_updatable_column() => return Ok(()),
        other => other.err().unwrap_or(NO_COLUMNS),
    };
    let message = "WITH CHECK OPTION is supported only on automatically updatable views";
    Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message)
        .hint(format!("{obstacle} are not automatically updatable.")))
}

/// The changes that a view allows without triggers.
pub struct Updatability {
    /// It allows `INSERT` and `UPDATE`.
    pub can_update: bool,
    pub can_delete: bool,
    pub columns: Vec<bool>,
}

pub fn updatability(view: &View, environment: &Environment) -> Updatability {
    fn reaches_table(target: &Target, column: usize) -> bool {
        match &target.base {
            Some(base) => base.place(column).is_some_and(|place| reaches_table(&base.target, place)),
            None => target.kind != TargetKind::View,
        }
    }
    let target = Binder::stored(environment).automatic_target(Relation::View(Arc::new(view.clone())), false);
    let columns: Vec<bool> = (0..view.columns.len())
        .map(|column| target.as_ref().is_ok_and(|target| reaches_table(target, column)))
        .collect();
    let mut last = target.as_ref().ok();
    while let Some(base) = last.and_then(|target| target.base.as_ref()) {
        last = Some(&base.target);
    }
    let can_delete = last.is_some_and(|target| target.kind != TargetKind::View);
    Updatability { can_update: columns.contains(&true), can_delete, columns }
}
