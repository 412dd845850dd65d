//! The relation that a statement changes, and the steps from a draft to its plan.

use super::conflict::Arbiter;
use super::views::{ViewBase, view_as_table};
use super::write_rules;
use crate::bind::system_columns::target_fields;
use crate::bind::{Binder, Field};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Relation, Table, TriggerEvent};
use trandb_sql_catalog::privileges::Privileges;
use trandb_sql_expr::plan::{
    Change, ChangeKind, Expr, Join, JoinKind, MergeAction, Plan, RowCheck, TargetKind, pass_through,
};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::QualifiedName;

/// A table or view that a statement changes.
pub(super) struct Target {
    pub(super) relation: Relation,
    /// The table, or the view as a table.
    pub(super) table: Arc<Table>,
    pub(super) kind: TargetKind,
    /// Set for an automatically updatable view.
    pub(super) base: Option<Box<ViewBase>>,
}

impl Target {
    pub(super) fn fields(&self, alias: &str) -> Vec<Field> {
        target_fields(&self.table, self.kind, alias)
    }

    pub(super) fn width(&self) -> usize {
        self.kind.width(&self.table)
    }
}

/// A condition of a view or policy that hides rows of the target.
pub(super) struct Filter {
    pub(super) condition: Expr,
    /// Later conditions must not see the hidden rows.
    pub(super) is_barrier: bool,
}

/// A statement whose expressions are bound, but whose source has only the relations besides the target.
pub(super) struct Draft {
    pub(super) change: Change,
    pub(super) arbiter: Option<Arbiter>,
    /// Innermost first.
    pub(super) filters: Vec<Filter>,
    pub(super) checks: Vec<RowCheck>,
    /// A view above the target has `CASCADED CHECK OPTION`.
    pub(super) is_cascaded: bool,
    /// The columns that the view above the target reads, if the statement reads that view.
    pub(super) read_by_view: Vec<usize>,
}

impl Draft {
    pub(super) fn new(target: &Target, kind: ChangeKind) -> Self {
        let (table, rules) = (target.table.clone(), Arc::default());
        let change = Change {
            table,
            target: target.kind,
            kind,
            rules,
            checks: Vec::new(),
            has_overlap: false,
            returning: None,
            derived: Default::default(),
        };
        Self {
            change,
            arbiter: None,
            filters: Vec::new(),
            checks: Vec::new(),
            is_cascaded: false,
            read_by_view: Vec::new(),
        }
    }

    /// The positions of the target's columns that the statement reads.
    fn read_places(&self) -> Vec<usize> {
        let Change { table, target, kind, returning, .. } = &self.change;
        let (width, mut places) = (target.width(table), self.read_by_view.clone());
        // `excluded` follows the target's row.
        let has_excluded = matches!(kind, ChangeKind::Insert { .. });
        let returned = returning.as_ref().map_or(0, Vec::len);
        for (position, expr) in self.change.exprs().into_iter().enumerate() {
            let end = if has_excluded && position >= returned { 2 * width } else { width };
            expr.columns(0, &mut |place| match place {
                _ if place < end => places.push(place % width),
                // `xmax` follows the row of `RETURNING`, and counts as its version.
                _ if has_excluded && position < returned && *target != TargetKind::View => {
                    places.push(width - 1)
                }
                _ => {}
            });
        }
        // Together with other columns, the row's version needs no privilege of its own.
        if *target != TargetKind::View && places.iter().any(|place| *place != width - 1) {
            places.retain(|place| *place != width - 1);
        }
        places.extend(self.arbiter.iter().flat_map(|arbiter| arbiter.places(table)));
        places
    }

    fn inserted_places(&self) -> Vec<usize> {
        match &self.change.kind {
            ChangeKind::Insert { places, defaults, .. } => {
                places.iter().chain(defaults.iter().map(|(place, _)| place)).copied().collect()
            }
            ChangeKind::Merge { clauses, .. } => clauses
                .iter()
                .flat_map(
                    |clause| if let MergeAction::Insert(values) = &clause.action { &values[..] } else { &[] },
                )
                .map(|(place, _)| *place)
                .collect(),
            ChangeKind::Update { .. } | ChangeKind::Delete { .. } => Vec::new(),
        }
    }
}

impl Binder<'_> {
    pub fn named_relation(&self, name: &QualifiedName) -> Result<Relation> {
        let name = self.environment.catalog.object_name(name)?;
        self.require_schema(&name)?;
        self.find_relation(&name)
    }

    /// `event` is None for `MERGE`.
    pub(super) fn target(
        &self,
        relation: Relation,
        only: bool,
        event: Option<TriggerEvent>,
    ) -> Result<Target> {
        let catalog = &self.environment.catalog;
        let cannot_merge = |name: &str| {
            SqlError::new(
                state::FEATURE_NOT_SUPPORTED,
                format!("cannot execute MERGE on relation \"{name}\""),
            )
        };
        let cannot_change = |kind: &str, name: &str| {
            SqlError::new(state::WRONG_OBJECT_TYPE, format!("cannot change {kind} \"{name}\""))
        };
        match &relation {
            Relation::Table(table) if table.holds.is_none() => {
                if !only && event != Some(TriggerEvent::Insert) {
                    catalog.require_whole_tree(table)?;
                }
                let is_tree = match event {
                    Some(TriggerEvent::Insert) => table.is_partitioned(),
                    _ => !only && (table.is_partitioned() || catalog.has_children(table.id)),
                };
                let kind = if is_tree { TargetKind::Tree } else { TargetKind::Table };
                Ok(Target { table: table.clone(), kind, base: None, relation })
            }
            Relation::View(view) => {
                let mut table = view_as_table(view, catalog);
                let base =
                    self.view_base(view, &mut table, event.ok_or_else(|| cannot_merge(&view.name))?)?;
                Ok(Target { table: Arc::new(table), kind: TargetKind::View, base, relation })
            }
            Relation::Table(table) if event.is_none() => Err(cannot_merge(&table.name)),
            Relation::Table(table) => Err(cannot_change("materialized view", &table.name)),
            Relation::Sequence(sequence) => Err(cannot_change("sequence", &sequence.name)),
            Relation::System(table) if self.environment.authority.is_superuser() => {
                Err(SqlError::unsupported(format!("changing the system relation {}", table.name)))
            }
            Relation::System(table) => {
                let message = format!("permission denied for table {}", table.name);
                Err(SqlError::new(state::INSUFFICIENT_PRIVILEGE, message)
                    .schema(catalog.schema_name(table.schema)))
            }
        }
    }

    /// Completes a draft for the table or trigger-updatable view that the target leads to.
    pub(super) fn resolve_target(&self, target: &Target, mut draft: Draft) -> Result<Change> {
        let reads = self.authorize_change(&draft)?;
        if let (Relation::View(view), Some(base)) = (&target.relation, &target.base) {
            self.rewrite_for_base(view, base, &mut draft)?;
            draft.read_by_view = if reads { base.read_places() } else { Vec::new() };
            return self.as_owner_of(view, || self.resolve_target(&base.target, draft));
        }
        if target.kind != TargetKind::View {
            self.apply_policies(&mut draft, reads)?;
        }

        let Draft { mut change, arbiter, filters, checks, .. } = draft;
        let has_new_rows = !matches!(change.kind, ChangeKind::Delete { .. });
        let mut rules = write_rules(&target.table, has_new_rows, self.environment)?;
        rules.is_unreferenced = !matches!(change.kind, ChangeKind::Insert { conflict: None, .. })
            && !target.table.is_partition()
            && self.environment.catalog.references_to(target.table.id).is_empty();
        (change.checks, change.rules) = (checks, Arc::new(rules));
        match &mut change.kind {
            ChangeKind::Insert { source, places, defaults, conflict } => {
                self.add_defaults(&target.table, places, defaults)?;
                super::insert::in_column_order(source, places, defaults);
                if let Some(conflict) = conflict {
                    conflict.indexes =
                        self.arbiter_indexes(&target.table, arbiter, conflict.update.is_some())?;
                }
            }
            ChangeKind::Update { found, condition, .. } | ChangeKind::Delete { found, condition } => {
                let rows = match (self.target_rows(target, &filters)?, found.take()) {
                    (rows, Plan::Nothing) => rows,
                    (rows, others) => Join::new(JoinKind::Inner, rows, others, None).into(),
                };
                let conditions = condition.take().map(Expr::conjuncts).unwrap_or_default();
                *found = rows.filter(conditions.clone());
                *condition =
                    Expr::all(filters.into_iter().map(|filter| filter.condition).chain(conditions).collect());
            }
            ChangeKind::Merge { found, condition, clauses } => {
                *found = merge_join(self.target_rows(target, &filters)?, found.take(), condition);
                let conditions =
                    filters.into_iter().map(|filter| filter.condition).chain([condition.clone()]);
                Expr::all(conditions.collect()).into_iter().for_each(|all| *condition = all);
                for clause in clauses {
                    if let MergeAction::Insert(values) = &mut clause.action {
                        self.add_defaults(&target.table, &[], values)?;
                        values.sort_by_key(|(place, _)| *place);
                    }
                }
            }
        }
        Ok(change)
    }

    /// Requires the privileges on the draft's current target. Returns whether it reads the target.
    fn authorize_change(&self, draft: &Draft) -> Result<bool> {
        let (change, table) = (&draft.change, &draft.change.table);
        let require = |privilege, places: &[usize]| {
            // Hidden and system columns need the privilege on the whole table.
            let column = |place: &usize| {
                table.columns.get(*place).filter(|column| column.is_visible()).map(|column| column.id)
            };
            match places.iter().map(column).collect::<Option<Vec<u32>>>() {
                Some(columns) => self.require_columns(table.id, privilege, &columns),
                None => self.require(table.id, privilege),
            }
        };
        if change.performs(TriggerEvent::Insert) {
            require(Privileges::INSERT, &draft.inserted_places())?;
        }
        if change.performs(TriggerEvent::Update) {
            require(Privileges::UPDATE, &change.updated_places())?;
        }
        if change.performs(TriggerEvent::Delete) {
            self.require(table.id, Privileges::DELETE)?;
        }

        let read = draft.read_places();
        let skips_rows = matches!(&change.kind, ChangeKind::Merge { clauses, .. } if clauses.iter().any(|clause| clause.action == MergeAction::Nothing));
        let reads = skips_rows || !read.is_empty();
        if reads {
            require(Privileges::SELECT, &read)?;
        }
        Ok(reads)
    }

    fn target_rows(&self, target: &Target, filters: &[Filter]) -> Result<Plan> {
        let rows = match (&target.relation, target.kind) {
            (Relation::View(view), _) if view.option("security_barrier") == Some("true") => {
                self.barrier(self.view(view, None)?.plan, Vec::new())
            }
            (Relation::View(view), _) => self.view(view, None)?.plan,
            (_, TargetKind::Tree) => self.scan_tree(&target.table)?,
            _ => self.scan(target.table.clone())?,
        };
        Ok(filters.iter().fold(rows, |rows, filter| {
            let conditions = filter.condition.clone().conjuncts();
            if filter.is_barrier { self.barrier(rows, conditions) } else { rows.filter(conditions) }
        }))
    }
}

/// Returns each source row after its target row, or after NULLs. The source drives the join, so that target rows can be looked up.
fn merge_join(target: Plan, source: Plan, on: &Expr) -> Plan {
    let (width, source_width) = (target.width(), source.width());
    let joined = |place: usize| if place < width { place + source_width } else { place - width };
    let join = Plan::from(Join::new(JoinKind::Left, source, target, Some(on.moved(&joined))));
    join.project(pass_through((0..width + source_width).map(joined)))
}
