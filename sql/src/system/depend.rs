//! `pg_depend` and `pg_rewrite`: what cannot be there without what. `pg_dump` writes objects down in an order that follows from it.

use super::rows::{default_number, flag};
use super::{id, text};
use crate::catalog::{Column, Dependency, Dependent, FIRST_ID, Index, Object, ObjectId, Table};
use crate::functions::Environment;
use crate::functions::system::{constraint_of, default_of};
use crate::types::Type;
use crate::value::Value;
use std::collections::BTreeSet;

/// PostgreSQL's numbers of the tables that hold objects.
const CLASS: u32 = 1259;
const TYPE: u32 = 1247;
const CONSTRAINT: u32 = 2606;
const DEFAULT: u32 = 2604;
const RULE: u32 = 2618;
const SCHEMA: u32 = 2615;
const FUNCTION: u32 = 1255;

/// Numbers of constraints that belong to indexes begin here.
const FIRST_OF_INDEX: ObjectId = 1 << 31;

/// An object: the table that holds it, its number there, and the column if it is one.
type Place = (u32, ObjectId, u32);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    /// The other object can only be dropped together with this one.
    Normal,
    /// This object goes with the other one.
    Automatic,
    /// This object is a part of the other one.
    Internal,
}

struct Dependencies<'a> {
    environment: &'a Environment,
    all: BTreeSet<(Place, Place, Kind)>,
    /// Those of the current object's stored definitions.
    recorded: Vec<Dependency>,
}

/// The number of the rule by which PostgreSQL knows a view's query.
fn rule_of(view: ObjectId) -> ObjectId {
    view | FIRST_OF_INDEX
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
                Some(Object::Type(_)) => TYPE,
                Some(_) => CLASS,
                None if object >= FIRST_OF_INDEX => CONSTRAINT,
                // PostgreSQL's own objects are always there.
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

    fn column(&mut self, table: &Table, column: &Column) {
        let place = (CLASS, table.id, column.id);
        if let ty @ (Type::Enum(_) | Type::Array(Type::Enum(_))) = column.ty() {
            self.add(place, (TYPE, ty.oid(), 0), Kind::Normal);
        }
        if default_of(column).is_some() {
            let default = (DEFAULT, default_number(table, column), 0);
            self.add(
                default,
                place,
                if column.generated.is_some() { Kind::Internal } else { Kind::Automatic },
            );
            self.add_recorded(default, Dependent::Default(column.id), &[]);
            self.add_recorded(default, Dependent::Generated(column.id), &[Kind::Normal]);
        }
    }

    fn index(&mut self, table: &Table, index: &Index) {
        let mut place = (CLASS, index.id, 0);
        if index.is_constraint {
            let constraint = (CONSTRAINT, constraint_of(index), 0);
            self.add(place, constraint, Kind::Internal);
            place = constraint;
        }
        for column in index.columns.iter().map(|part| part.column).chain(index.only_if) {
            let computed = table.column(column).filter(|column| column.is_computed());
            self.add(place, (CLASS, table.id, if computed.is_some() { 0 } else { column }), Kind::Automatic);
            self.add_recorded(
                place,
                Dependent::Generated(computed.map_or(0, |column| column.id)),
                &[Kind::Automatic],
            );
        }
    }

    fn table(&mut self, table: &Table) {
        for column in table.columns.iter().filter(|column| column.is_visible()) {
            self.column(table, column);
        }
        for index in table.all_indexes() {
            self.index(table, index);
        }
        for check in &table.checks {
            let place = (CONSTRAINT, check.id, 0);
            let dependent = Dependent::Check(check.id);
            if !self
                .recorded
                .iter()
                .any(|dependency| dependency.dependent == dependent && dependency.column.is_some())
            {
                self.add(place, (CLASS, table.id, 0), Kind::Automatic);
            }
            self.add_recorded(place, dependent, &[Kind::Automatic, Kind::Normal]);
        }
        for key in &table.foreign_keys {
            let place = (CONSTRAINT, key.id, 0);
            for column in &key.columns {
                self.add(place, (CLASS, table.id, *column), Kind::Automatic);
            }
            for column in &key.to_columns {
                self.add(place, (CLASS, key.to, *column), Kind::Normal);
            }
            if let Some(index) = self.environment.catalog.table(key.to).and_then(|to| key.index_of(to)) {
                self.add(place, (CLASS, index.id, 0), Kind::Normal);
            }
        }
    }

    /// The query of a view is a rule to PostgreSQL.
    fn query(&mut self, view: ObjectId) {
        let rule = (RULE, rule_of(view), 0);
        self.add(rule, (CLASS, view, 0), Kind::Internal);
        self.add_recorded(rule, Dependent::Query, &[Kind::Normal]);
    }

    fn object(&mut self, object: &Object) {
        self.recorded = crate::bind::dependencies(object, self.environment).into_owned();
        let class = match object {
            Object::Type(_) => TYPE,
            Object::Function(_) => FUNCTION,
            _ => CLASS,
        };
        if let Some((schema, _)) = object.qualified_name().filter(|(schema, _)| *schema >= FIRST_ID) {
            self.add((class, object.id(), 0), (SCHEMA, schema, 0), Kind::Normal);
        }
        match object {
            Object::Table(table) => {
                self.table(table);
                if table.holds.is_some() {
                    self.query(table.id);
                }
            }
            Object::View(view) => self.query(view.id),
            Object::Sequence(sequence) => {
                if let Some((table, column)) = sequence.owner {
                    let owner = self.environment.catalog.table(table).and_then(|table| table.column(column));
                    let is_part = owner.is_some_and(|column| column.identity.is_some());
                    let kind = if is_part { Kind::Internal } else { Kind::Automatic };
                    self.add((CLASS, sequence.id, 0), (CLASS, table, column), kind);
                }
            }
            Object::Type(own) => self.add((TYPE, own.array_id, 0), (TYPE, own.id, 0), Kind::Internal),
            Object::Function(routine) => {
                for ty in routine.type_ids().filter(|ty| *ty >= FIRST_ID) {
                    self.add((FUNCTION, routine.id, 0), (TYPE, ty, 0), Kind::Normal);
                }
            }
            Object::Schema(_) => {}
        }
    }
}

pub(super) fn dependencies(environment: &Environment) -> Vec<Vec<Value>> {
    let mut found = Dependencies { environment, all: BTreeSet::new(), recorded: Vec::new() };
    environment.catalog.objects().for_each(|object| found.object(object));
    let row = |(from, to, kind): (Place, Place, Kind)| {
        let kind = match kind {
            Kind::Normal => "n",
            Kind::Automatic => "a",
            Kind::Internal => "i",
        };
        vec![id(from.0), id(from.1), id(from.2), id(to.0), id(to.1), id(to.2), text(kind)]
    };
    found.all.into_iter().map(row).collect()
}

pub(super) fn rules(environment: &Environment) -> Vec<Vec<Value>> {
    let row = |object: &Object| {
        let query = object.query()?;
        // On SELECT.
        let event = text("1");
        Some(vec![
            id(rule_of(object.id())),
            text("_RETURN"),
            id(object.id()),
            event,
            text("O"),
            flag(true),
            Value::Null,
            text(query),
        ])
    };
    environment.catalog.objects().filter_map(row).collect()
}
