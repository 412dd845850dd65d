//! `pg_depend` and `pg_rewrite`. `pg_dump` orders objects by their dependencies.

use super::attributes::default_number;
use super::constraints::ConstraintRow;
use super::definition::{Definition, computed};
use super::listing::Listing;
use super::shared_dependencies::PG_DEFAULT_ACL;
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::{
    Dependency, Dependent, FIRST_ID, Index, Object, ObjectId, TIMESCALEDB_INFORMATION, Table, UserType,
};
use trandb_sql_catalog::row_version::checksum;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::definitions::classes::{
    CLASS, CONSTRAINT, DEFAULT, EXTENSION, POLICY, PUBLICATION, PUBLICATION_SCHEMA, PUBLICATION_TABLE, RULE,
    SCHEMA, STATISTICS, TRIGGER, TYPE, class_of, relation_of,
};
use trandb_sql_expr::functions::definitions::dump::RestoreStep;
use trandb_sql_expr::functions::definitions::{Constraint, Rule};
use trandb_sql_expr::functions::system::{constraint_of, default_of};
use trandb_sql_planner::bind::{ColumnId, column_origins};
use trandb_sql_types::data_types::Type::{self, Bool, Int4, Name, NodeTree, Oid, OneChar};

/// The OIDs of constraints that belong to indexes begin here.
const FIRST_OF_INDEX: ObjectId = 1 << 31;

/// An object's address: its system table, its OID, and a column number if it is a column.
type Place = (u32, ObjectId, u32);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
enum Kind {
    /// Dropping the other object needs `CASCADE`.
    Normal = b'n',
    /// This object is dropped with the other one.
    Automatic = b'a',
    /// This object is a part of the other one.
    Internal = b'i',
    /// This object was cloned from the other one for a partition.
    Partition = b'P',
    /// This clone belongs to the other one, which is its partition.
    PartitionTable = b'S',
    /// This object belongs to an extension.
    Extension = b'e',
}

struct Dependencies<'a> {
    environment: &'a Environment,
    all: BTreeSet<(Place, Place, Kind)>,
    /// Those of the current object's stored definitions.
    recorded: Vec<Dependency>,
}

/// The OID of the rule that holds a view's query in PostgreSQL.
fn rule_of(view: ObjectId) -> ObjectId {
    view | FIRST_OF_INDEX
}

/// A dump sees a continuous aggregate as a table.
fn has_rule(object: &Object, environment: &Environment) -> bool {
    let is_aggregate = object.as_table().is_some_and(|table| table.continuous.is_some());
    object.query().is_some() && !object.is_graph() && !(is_aggregate && environment.is_dump())
}

impl Dependencies<'_> {
    fn add(&mut self, from: Place, to: Place, kind: Kind) {
        self.all.insert((from, to, kind));
    }

    /// Adds the dependencies of a stored definition. A relation is listed as a whole only if none of its columns is.
    fn add_recorded(&mut self, from: Place, dependent: Dependent, of_columns: &[Kind]) {
        let mut recorded = self.recorded.clone();
        recorded.retain(|dependency| dependency.dependent == dependent);
        for &Dependency { object, column, .. } in &recorded {
            let class = match self.environment.catalog.object(object) {
                Some(other) => class_of(other),
                None if object >= FIRST_OF_INDEX => CONSTRAINT,
                // Built-in objects always exist.
                None => continue,
            };
            match column {
                Some(column) => {
                    of_columns.iter().for_each(|kind| self.add(from, (class, object, column), *kind))
                }
                None if recorded.iter().any(|other| other.object == object && other.column.is_some()) => {}
                None => self.add(from, (class, object, 0), Kind::Normal),
            }
        }
    }

    /// `pg_dump` orders the refreshes of materialized views by their rules. A graph has none, so its users name its elements.
    fn add_graph_elements(&mut self, rule: Place) {
        let environment = self.environment;
        for used in self.recorded.clone().iter().filter(|used| used.dependent == Dependent::Query) {
            if let Some(Object::View(view)) = environment.catalog.object(used.object)
                && view.graph.is_some()
            {
                view.needs.iter().for_each(|id| self.add_object(rule, *id));
            }
        }
    }

    /// Built-in objects always exist, so no dependency on them is listed.
    fn add_type(&mut self, from: Place, ty: u32) {
        if ty >= FIRST_ID {
            self.add(from, (TYPE, ty, 0), Kind::Normal);
        }
    }

    fn add_object(&mut self, from: Place, id: ObjectId) {
        if let Some(object) = self.environment.catalog.object(id) {
            self.add(from, (class_of(object), id, 0), Kind::Normal);
        }
    }

    fn default(&mut self, relation: ObjectId, column: u32, kind: Kind) {
        let default = (DEFAULT, default_number(relation, column), 0);
        self.add(default, (CLASS, relation, column), kind);
        self.add_recorded(default, Dependent::Default(column), &[]);
        self.add_recorded(default, Dependent::Generated(column), &[Kind::Normal]);
    }

    fn index(&mut self, table: &Table, index: &Index) {
        let place = (CLASS, index.id, 0);
        for key in &index.columns {
            self.add_object(place, self.environment.catalog.key_collation(table, key));
        }
        if let Some(parent) = index.parent {
            self.add(place, (CLASS, parent, 0), Kind::Partition);
            self.add(place, (CLASS, table.id, 0), Kind::PartitionTable);
        }
        let owner = if index.is_constraint { (CONSTRAINT, constraint_of(index), 0) } else { place };
        if index.is_constraint {
            self.add(place, owner, Kind::Internal);
        }

        let (computed, plain): (Vec<u32>, Vec<u32>) =
            index.needs().partition(|id| table.column(*id).is_some_and(|column| column.is_computed()));
        for column in plain.iter().copied().chain(plain.is_empty().then_some(0)) {
            self.add(owner, (CLASS, table.id, column), Kind::Automatic);
        }
        for column in computed {
            self.add_recorded(place, Dependent::Generated(column), &[Kind::Automatic]);
        }
    }

    fn constraint(&mut self, constraint: Constraint<'_>) {
        let (catalog, owner) = (&self.environment.catalog, constraint.owner.id());
        let (place, dependent) = ((CONSTRAINT, constraint.id, 0), Dependent::Check(constraint.id));
        if let Some(parent) = constraint.parent(catalog) {
            self.add(place, (CONSTRAINT, parent, 0), Kind::Partition);
            self.add(place, (CLASS, owner, 0), Kind::PartitionTable);
        }
        match constraint.rule {
            Rule::Key(..) => {}
            Rule::Trigger(trigger) => {
                self.add(place, (TRIGGER, trigger.id, 0), Kind::Internal);
                self.add(place, (CLASS, owner, 0), Kind::Automatic);
            }
            Rule::Domain(..) => {
                self.add(place, (TYPE, owner, 0), Kind::Automatic);
                self.add_recorded(place, dependent, &[]);
            }
            Rule::Check(..) => {
                if !self
                    .recorded
                    .iter()
                    .any(|dependency| dependency.dependent == dependent && dependency.column.is_some())
                {
                    self.add(place, (CLASS, owner, 0), Kind::Automatic);
                }
                self.add_recorded(place, dependent, &[Kind::Automatic, Kind::Normal]);
            }
            Rule::ForeignKey(_, key) => {
                key.columns
                    .iter()
                    .for_each(|column| self.add(place, (CLASS, owner, *column), Kind::Automatic));
                key.to_columns
                    .iter()
                    .for_each(|column| self.add(place, (CLASS, key.to, *column), Kind::Normal));
                if let Some(index) = constraint.index(catalog) {
                    self.add(place, (CLASS, index.id, 0), Kind::Normal);
                }
            }
        }
    }

    fn table(&mut self, table: &Table) {
        let place = (CLASS, table.id, 0);
        for column in table.visible_columns().filter(|column| default_of(column).is_some()) {
            self.default(
                table.id,
                column.id,
                if column.generated.is_some() { Kind::Internal } else { Kind::Automatic },
            );
        }
        table.all_indexes().for_each(|index| self.index(table, index));
        for parent in &table.parents {
            self.add(
                place,
                (CLASS, *parent, 0),
                if table.is_partition() { Kind::Automatic } else { Kind::Normal },
            );
        }
        for column in table.partition_columns() {
            if table.column(*column).is_some_and(|column| column.is_visible()) {
                self.add((CLASS, table.id, *column), place, Kind::Internal);
            }
            self.add_recorded(place, Dependent::Generated(*column), &[]);
        }
        for object in &table.statistics_objects {
            let own = (STATISTICS, object.id, 0);
            for column in object.columns.iter().copied().chain(object.columns.is_empty().then_some(0)) {
                self.add(own, (CLASS, table.id, column), Kind::Automatic);
            }
            self.add_recorded(own, Dependent::Statistics(object.id), &[Kind::Automatic]);
            self.add(own, (SCHEMA, object.schema, 0), Kind::Normal);
        }
        for membership in &table.publications {
            let from = (PUBLICATION_TABLE, membership.id, 0);
            self.add(from, place, Kind::Automatic);
            self.add(from, (PUBLICATION, membership.publication, 0), Kind::Automatic);
            self.add_recorded(from, Dependent::Publication(membership.id), &[Kind::Normal]);
        }
        for policy in &table.security.policies {
            self.add((POLICY, policy.id, 0), place, Kind::Automatic);
            self.add_recorded((POLICY, policy.id, 0), Dependent::Policy(policy.id), &[Kind::Normal]);
        }
        self.add_type(place, table.of_type.unwrap_or(0));
    }

    /// Orders the steps of a table's restore among the other objects, also for a parallel restore.
    fn restore_steps(&mut self, object: &Object, table: &Table) {
        let catalog = &*self.environment.catalog;
        let step = |step: RestoreStep, table: &Table| (TRIGGER, step.trigger_id(table.id), 0);
        let (settings, mut previous) = (step(RestoreStep::Settings, table), None);
        for own in RestoreStep::of(table).map(|own| step(own, table)) {
            self.add(own, (CLASS, table.id, 0), Kind::Automatic);
            previous.replace(own).into_iter().for_each(|previous| self.add(own, previous, Kind::Normal));
        }
        let constraints = Constraint::of(object).into_iter().map(|constraint| (CONSTRAINT, constraint.id, 0));
        let parts = Vec::from_iter(table.all_indexes().map(|index| (CLASS, index.id, 0)).chain(constraints));

        // The default placement of an index depends on the primary key.
        for index in table.all_indexes().filter(|index| table.has_primary_key() && !index.is_constraint) {
            self.add((CLASS, index.id, 0), (CONSTRAINT, constraint_of(&table.rows), 0), Kind::Normal);
        }
        // Indexes are built before their table is compressed, and after it has become an aggregate.
        if table.compression().is_some() {
            parts.iter().for_each(|part| self.add(settings, *part, Kind::Normal));
        }
        let source = table.continuous.as_ref().and_then(|continuous| catalog.own_object(continuous.source));
        let Some((source_object, source)) = source.and_then(|object| Some((object, object.as_table()?)))
        else {
            return;
        };
        parts.iter().for_each(|part| self.add(*part, settings, Kind::Normal));
        self.add((CLASS, table.id, 0), (CLASS, source.id, 0), Kind::Normal);
        self.add_recorded(settings, Dependent::Query, &[Kind::Normal]);

        // A rewrite of the source would invalidate all buckets, and its retention must find the aggregate in order to protect them.
        for constraint in Constraint::of(source_object) {
            self.add(settings, (CONSTRAINT, constraint.id, 0), Kind::Normal);
        }
        for other in RestoreStep::of(source) {
            match other {
                RestoreStep::Jobs => self.add(step(other, source), settings, Kind::Normal),
                _ => self.add(settings, step(other, source), Kind::Normal),
            }
        }
    }

    fn user_type(&mut self, own: &UserType) {
        let place = (TYPE, own.id, 0);
        self.add_recorded(place, Dependent::Default(0), &[]);
        if let Some(multirange) = own.multirange() {
            self.add((TYPE, multirange.id, 0), place, Kind::Internal);
            self.add((TYPE, multirange.array_id, 0), (TYPE, multirange.id, 0), Kind::Internal);
        }
    }

    /// Adds the types that an object defines, and those of its columns.
    fn types(&mut self, object: &Object) {
        let [id, array_id, ..] = object.defined_types()[..] else { return };
        let (place, relation) = ((TYPE, id, 0), relation_of(object));
        self.add((TYPE, array_id, 0), place, Kind::Internal);
        if id != object.id() {
            self.add(place, (CLASS, relation, 0), Kind::Internal);
        } else if id != relation {
            self.add((CLASS, relation, 0), place, Kind::Internal);
        }
        for (number, _, ty) in object.type_members() {
            let member = if number == 0 { place } else { (CLASS, relation, number) };
            self.add_type(member, ty.oid());
            ty.collation.into_iter().for_each(|id| self.add_object(member, id));
        }
    }

    fn object(&mut self, object: &Object) {
        self.recorded = trandb_sql_planner::bind::dependencies(object, self.environment).into_owned();
        let place = (class_of(object), object.id(), 0);
        if let Some((schema, _)) = object.qualified_name().filter(|(schema, _)| *schema >= FIRST_ID) {
            self.add(place, (SCHEMA, schema, 0), Kind::Normal);
        }
        self.types(object);
        Constraint::of(object).into_iter().for_each(|constraint| self.constraint(constraint));
        for trigger in object.triggers() {
            let from = (TRIGGER, trigger.id, 0);
            self.add(from, place, Kind::Automatic);
            self.add_object(from, trigger.function);
            self.add_recorded(from, Dependent::Trigger(trigger.id), &[Kind::Normal]);
            if let Some(parent) = trigger.parent {
                self.add(from, (TRIGGER, parent, 0), Kind::Partition);
                self.add(from, place, Kind::PartitionTable);
            }
        }
        if object.is_graph() {
            self.add_recorded(place, Dependent::Query, &[Kind::Normal]);
        } else if has_rule(object, self.environment) {
            let rule = (RULE, rule_of(object.id()), 0);
            self.add(rule, place, Kind::Internal);
            self.add_recorded(rule, Dependent::Query, &[Kind::Normal]);
            if self.environment.is_dump() {
                self.add_graph_elements(rule);
            }
        }

        match object {
            Object::Table(table) => {
                self.table(table);
                if self.environment.is_dump() {
                    self.restore_steps(object, table);
                }
            }
            Object::View(view) => {
                view.defaults.iter().for_each(|(column, _)| self.default(view.id, *column, Kind::Automatic))
            }
            Object::Sequence(sequence) if let Some((table, column)) = sequence.owner => {
                let identity =
                    self.environment.catalog.table(table).and_then(|table| table.column(column)?.identity);
                self.add(place, (CLASS, table, column), identity.map_or(Kind::Automatic, |_| Kind::Internal));
            }
            Object::Type(own) => self.user_type(own),
            Object::Function(routine) => {
                routine.type_ids().for_each(|ty| self.add_type(place, ty));
                self.add_recorded(place, Dependent::Query, &[Kind::Normal]);
                self.add_recorded(place, Dependent::Default(0), &[]);
                routine.needs.iter().for_each(|id| self.add_object(place, *id));
            }
            _ => {}
        }
    }

    fn default_privileges(&mut self) {
        let catalog = &self.environment.catalog;
        for default in catalog.database_access(catalog.own_database_key()).default_acls {
            if let Some(schema) = default.schema {
                self.add((PG_DEFAULT_ACL, default.id, 0), (SCHEMA, schema, 0), Kind::Automatic);
            }
        }
    }

    fn published_schemas(&mut self) {
        for publication in self.environment.catalog.publications() {
            for (&schema, &membership) in &publication.schemas {
                for to in [(SCHEMA, schema, 0), (PUBLICATION, publication.id, 0)] {
                    self.add((PUBLICATION_SCHEMA, membership, 0), to, Kind::Automatic);
                }
            }
        }
    }

    fn extensions(&mut self) {
        for (extension, installed) in self.environment.catalog.extensions() {
            let place = (EXTENSION, extension.id, 0);
            self.add_object(place, installed.schema);
            for ty in Type::all().filter(|ty| ty.extension() == Some(extension.name)) {
                self.add((TYPE, ty.oid(), 0), place, Kind::Extension);
            }
            for table in super::all().filter(|table| table.extension() == Some(extension.name)) {
                self.add((CLASS, table.id, 0), place, Kind::Extension);
                if table.schema == TIMESCALEDB_INFORMATION {
                    self.add((SCHEMA, table.schema, 0), place, Kind::Extension);
                }
            }
        }
    }
}

fn dependencies(listing: Listing<'_>) -> BTreeSet<(Place, Place, Kind)> {
    let mut found =
        Dependencies { environment: listing.environment, all: BTreeSet::new(), recorded: Vec::new() };
    listing.objects().for_each(|object| found.object(object));
    found.published_schemas();
    found.default_privileges();
    found.extensions();
    found.all
}

/// The part of PostgreSQL's parse tree that tools read: the origins of the columns. The ID makes the row change with the query.
fn query_tree(query: &str, environment: &Environment) -> String {
    let entry = |(number, origin): (usize, Option<ColumnId>)| {
        let (table, column) = origin.unwrap_or_default();
        format!(
            "{{TARGETENTRY :resno {number} :ressortgroupref 0 :resorigtbl {table} :resorigcol {column} :resjunk false}}"
        )
    };
    let entries: Vec<String> = (1..).zip(column_origins(query, environment)).map(entry).collect();
    let id = checksum(&[query.as_bytes()]);
    format!("({{QUERY :commandType 1 :queryId {id} :targetList ({}) :onConflict <>}})", entries.join(" "))
}

pub(super) const TABLES: &[Definition] = &[
    computed! {
        2608 PG_CATALOG.pg_depend(_, _, listing)
        by [objid: Dependent, refobjid: Target] density 3.0
        for (from, to, kind) in dependencies(listing);
        classid: Oid = from.0,
        objid: Oid = from.1,
        objsubid: Int4 = from.2,
        refclassid: Oid = to.0,
        refobjid: Oid = to.1,
        refobjsubid: Int4 = to.2,
        deptype: OneChar = char::from(kind as u8),
    },
    computed! {
        2618 PG_CATALOG.pg_rewrite(environment, _, listing)
        by [oid: Object, ev_class: Object] density 0.1
        for view in listing.objects().filter(|object| has_rule(object, environment));
        oid: Oid = rule_of(view.id()),
        rulename: Name = "_RETURN",
        ev_class: Oid = view.id(),
        ev_type: OneChar = '1',
        ev_enabled: OneChar = 'O',
        is_instead: Bool = true,
        ev_qual: NodeTree = "<>",
        ev_action: NodeTree = view.query().map(|query| query_tree(query, environment)),
    },
];
