//! Decides which databases get the corrected results of cluster version 12.
//!
//! Indexes, generated columns and checks hold results of functions. So a function has one meaning in a whole database, for stored expressions
//! and queries alike, and that meaning changes only while nothing stored depends on it:
//!
//! - A correction is *implied* in a database that has no [dependent](Catalog::depending_on) object.
//! - It is *recorded* by `CREATE DATABASE`, or by the commit that adds the first such object, and then stays.
//! - Otherwise the database has objects of an earlier version, and keeps the old results until a job has migrated it.
//!
//! So a backup or a standby carries the decision in its catalog. The stemmers are never migrated, because applications store stems.
//!
//! **Caveat:** expressions are examined as text, so one may count as dependent although its result is the same. Temporary tables do not count:
//! their session fails its queries instead, once the meaning has changed.

use super::{
    AccessData, AccessRecord, Catalog, DatabaseAccess, Dependent, Mark, Object, ObjectId, PUBLIC, Table,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::parse::token::significant;
use trandb_sql_types::value::collation::Ctype;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Correction {
    /// Regular expressions follow PostgreSQL's rules.
    RegularExpressions,
    /// An infinite timestamp has no time of day, floats have PostgreSQL's digits, and all conversions to text follow `DateStyle` and the other output styles.
    Casts,
    /// Words have the stems of PostgreSQL 15.
    Stemmers,
}

impl Correction {
    pub const ALL: [Self; 3] = [Self::RegularExpressions, Self::Casts, Self::Stemmers];

    /// The corrections to which a database is migrated.
    pub const MIGRATED: [Self; 2] = [Self::RegularExpressions, Self::Casts];

    pub fn name(self) -> &'static str {
        match self {
            Self::RegularExpressions => "regular expressions",
            Self::Casts => "casts",
            Self::Stemmers => "stemmers",
        }
    }
}

pub type Corrections = BTreeSet<Correction>;

/// The meaning of the corrected functions in one database. The default is that of cluster version 11.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Semantics {
    /// The character classes of the default collation, if regular expressions are corrected.
    pub regex_ctype: Option<Ctype>,
    pub has_corrected_casts: bool,
    pub has_corrected_stemmers: bool,
}

/// The corrections of a committed catalog. A transaction that changes the catalog keeps them.
#[derive(Debug)]
pub(super) struct InForce {
    version: i64,
    /// By database, unless all are recorded.
    by_database: BTreeMap<ObjectId, Corrections>,
}

impl Catalog {
    /// Whether [`Self::imply_corrections`] has run for this version.
    pub fn has_implied_corrections(&self) -> bool {
        self.in_force.as_ref().is_some_and(|in_force| in_force.version == self.version)
    }

    /// Adds the implied corrections to a committed catalog.
    pub fn imply_corrections(&mut self) {
        let mut by_database = BTreeMap::new();
        for (key, name) in std::iter::once((PUBLIC, None))
            .chain(self.databases().into_iter().map(|(key, name)| (key, Some(name))))
        {
            let mut corrections = self.recorded_corrections(key).cloned().unwrap_or_default();
            if key == PUBLIC || corrections.len() < Correction::ALL.len() {
                corrections.extend(self.of_database(name).implied_corrections());
                by_database.insert(key, corrections);
            }
        }
        self.in_force = Some(Arc::new(InForce { version: self.version, by_database }));
    }

    /// Records the corrections that a transaction's changes no longer imply. Returns the OIDs of the changed records.
    pub fn record_corrections(&mut self) -> Vec<ObjectId> {
        let (Some(in_force), mut changed) = (self.in_force.clone(), Vec::new()) else { return Vec::new() };
        for (&key, corrections) in &in_force.by_database {
            let name = self.schema_records.get(&key).and_then(|schema| schema.database.clone());
            if key != PUBLIC && name.is_none() {
                continue;
            }
            let (implied, before) =
                (self.of_database(name).implied_corrections(), self.recorded_corrections(key));
            let mut recorded = corrections - &implied;
            // Without its tables, the built-in database needs no record, which would keep a cluster from being empty.
            if implied.len() < Correction::ALL.len() {
                recorded.extend(before.into_iter().flatten());
            }
            if before.map_or(recorded.is_empty(), |before| *before == recorded) {
                continue;
            }

            let id = AccessRecord::id_for_database(key);
            match (DatabaseAccess { corrections: recorded, ..self.database_access(key) }) {
                database if database == DatabaseAccess::default() => self.remove(id),
                database => self.put(AccessRecord::object(id, AccessData::Database(database))),
            }
            changed.push(id);
        }
        changed
    }

    /// Takes over the corrections that others have recorded since `base` in the records that a transaction has `changed`.
    /// Returns false if the transaction has removed such a record, or changed its corrections too.
    pub fn merge_corrections(&mut self, changed: &BTreeSet<ObjectId>, base: &Self, committed: &Self) -> bool {
        for &id in changed {
            let [old, new] = [base, committed].map(|catalog| {
                catalog.database_record(id).map(|it| it.corrections.clone()).unwrap_or_default()
            });
            if old != new {
                let Some(own) = self.database_record(id).filter(|own| own.corrections == old) else {
                    return false;
                };
                let merged = DatabaseAccess { corrections: new, ..own.clone() };
                self.put(AccessRecord::object(id, AccessData::Database(merged)));
            }
        }
        true
    }

    fn database_record(&self, id: ObjectId) -> Option<&DatabaseAccess> {
        if let AccessData::Database(database) = self.access_data(id)? { Some(database) } else { None }
    }

    fn recorded_corrections(&self, key: ObjectId) -> Option<&Corrections> {
        Some(&self.database_record(AccessRecord::id_for_database(key))?.corrections)
    }

    fn implied_corrections(&self) -> Corrections {
        // Only the built-in database may be new without a record.
        let may_be_implied = |correction| correction != Correction::Stemmers || self.database.is_none();
        let is_implied = |&correction: &Correction| {
            may_be_implied(correction) && self.depending_on(correction).next().is_none()
        };
        Correction::ALL.into_iter().filter(is_implied).collect()
    }

    pub fn has_correction(&self, correction: Correction) -> bool {
        let key = self.own_database_key();
        let in_force = self.in_force.as_ref().and_then(|in_force| in_force.by_database.get(&key));
        in_force.into_iter().chain(self.recorded_corrections(key)).any(|all| all.contains(&correction))
    }

    /// Whether the database is still to be migrated.
    pub fn awaits_corrections(&self) -> bool {
        !Correction::MIGRATED.into_iter().all(|correction| self.has_correction(correction))
    }

    /// The tables whose rows the migration examines or reads, in a database that awaits it.
    pub fn tables_to_correct(&self) -> BTreeSet<ObjectId> {
        let mut ids = BTreeSet::new();
        for correction in Correction::MIGRATED.into_iter().filter(|known| !self.has_correction(*known)) {
            for object in self.depending_on(correction) {
                match object {
                    Object::Table(table) if !computed(object).is_empty() => {
                        let root = self.ancestors(table).into_iter().rfind(|it| it.is_partitioned());
                        ids.extend(self.descendants(root.unwrap_or(table).id).iter().map(|it| it.id));
                        ids.extend(self.references_to(table.id).iter().map(|(from, _)| from.id));
                    }
                    Object::Type(own) => {
                        ids.extend(self.columns_containing(own.id).iter().map(|(it, _)| it.id))
                    }
                    _ => {}
                }
            }
        }
        // An aggregate has a greater OID than its source, so one pass in each direction follows stacked aggregates.
        let aggregates = Vec::from_iter(self.marked_tables(Mark::Continuous));
        for table in aggregates.iter().chain(aggregates.iter().rev()) {
            if let Some(continuous) = &table.continuous
                && (ids.contains(&table.id) || ids.contains(&continuous.source))
            {
                ids.extend([table.id, continuous.source]);
            }
        }
        ids
    }

    /// Whether a function of this name may use a regular expression.
    pub fn has_function_with_patterns(&self, name: &str) -> bool {
        let has_patterns =
            |object: &&Object| matches!(object, Object::Function(routine) if may_use_regex(&routine.body));
        self.with_name(name, None).iter().any(has_patterns)
    }

    /// Whether the database has had tables before the corrections existed, as its stemmers show.
    fn predates_corrections(&self) -> bool {
        let recorded = self.recorded_corrections(self.own_database_key());
        recorded.is_none_or(|all| !all.contains(&Correction::Stemmers))
            && (self.database.is_some() || self.permanent_tables().next().is_some())
    }

    pub fn semantics(&self) -> Semantics {
        Semantics {
            regex_ctype: self
                .has_correction(Correction::RegularExpressions)
                .then(|| self.ctype(super::DEFAULT_COLLATION)),
            has_corrected_casts: self.has_correction(Correction::Casts),
            has_corrected_stemmers: self.has_correction(Correction::Stemmers),
        }
    }

    /// The objects whose stored values or patterns may depend on a correction. One may be repeated.
    pub fn depending_on(&self, correction: Correction) -> Box<dyn Iterator<Item = &Object> + '_> {
        let permanent = move |mark| self.marked(mark).filter(|object| !object.is_temporary());
        let callers = permanent(Mark::ComputedWithObjects)
            .filter(|object| referenced_by_computed(object).any(|id| self.routine(id).is_some()));
        match correction {
            // A function resolves its names at each call, so it may reach any other function or view.
            Correction::RegularExpressions => {
                let may_reach_regex = permanent(Mark::RegexInCode).next().is_some();
                let untranslated = permanent(Mark::WordBoundary).take_while(move |_| {
                    self.predates_corrections() && permanent(Mark::UncomputedRegex).next().is_some()
                });
                let callers = callers.take_while(move |_| may_reach_regex);
                Box::new(permanent(Mark::ComputedWithRegex).chain(callers).chain(untranslated))
            }
            // The text of a function does not show its conversions.
            Correction::Casts => Box::new(permanent(Mark::ComputedWithCasts).chain(callers)),
            // Applications store stems too.
            Correction::Stemmers => {
                Box::new(self.permanent_tables().filter_map(|table| self.object(table.id)))
            }
        }
    }

    /// Whether the stored values of a temporary table may depend on a correction.
    pub fn has_temporary_dependents(&self) -> bool {
        let marks = [Mark::ComputedWithRegex, Mark::ComputedWithCasts, Mark::ComputedWithObjects];
        marks.into_iter().any(|mark| self.marked(mark).any(Object::is_temporary))
    }
}

/// The expressions whose results are stored or enforced. Those of indexes and partition keys belong to hidden generated columns.
fn computed(object: &Object) -> Vec<&str> {
    match object {
        Object::Table(table) => {
            let columns = table.columns.iter().filter(|column| !column.is_dropped);
            let aggregate =
                table.holds.iter().filter(|_| table.continuous.is_some()).map(|view| &*view.query);
            let checks = table.checks.iter().map(|check| &*check.expression);
            columns.filter_map(|column| column.generated.as_deref()).chain(checks).chain(aggregate).collect()
        }
        Object::Type(own) => {
            own.domain().iter().flat_map(|domain| &domain.checks).map(|check| &*check.expression).collect()
        }
        _ => Vec::new(),
    }
}

/// The other objects that an object's stored or enforced expressions refer to.
fn referenced_by_computed(object: &Object) -> impl Iterator<Item = ObjectId> {
    let is_continuous = object.as_table().is_some_and(|table| table.continuous.is_some());
    let of_computed = object.dependencies().unwrap_or_default().iter().filter(move |dependency| {
        matches!(dependency.dependent, Dependent::Generated(_) | Dependent::Check(_))
            || is_continuous && dependency.dependent == Dependent::Query
    });
    of_computed.map(|dependency| dependency.object).filter(|id| *id != object.id())
}

fn may_use_regex(text: &str) -> bool {
    let text = text.to_ascii_lowercase().replace("~~", "");
    ["~", "regex", "similar", "substring", "jsonb_path", "jsonpath", "@?", "@@"]
        .iter()
        .any(|sign| text.contains(sign))
}

fn may_cast_to_time(text: &str, table: Option<&Arc<Table>>) -> bool {
    if !text.to_ascii_lowercase().contains("time") {
        return false;
    }
    let words: Vec<String> =
        significant(text).map(|word| word.name().unwrap_or_else(|| word.text.to_lowercase())).collect();
    let may_be_column =
        table.is_some_and(|table| table.continuous.is_some() || table.column_named("time").is_some());
    (0..words.len()).filter(|at| words[*at] == "time").any(|at| {
        let (before, after) =
            (at.checked_sub(1).map(|at| &*words[at]), words.get(at + 1).map(String::as_str));
        after != Some("zone")
            && (!may_be_column || matches!(before, Some(":" | "." | "as")) || after == Some("("))
    })
}

fn may_print_float(text: &str, table: Option<&Arc<Table>>) -> bool {
    let columns = || table.into_iter().flat_map(|table| &table.columns);
    let is_float = |word: &str| {
        matches!(word, "real" | "double" | "float" | "float4" | "float8")
            || columns().any(|column| {
                column.name == word && column.ty().contains(&|ty| matches!(ty, Type::Float4 | Type::Float8))
            })
    };
    let words =
        Vec::from_iter(significant(text).map(|word| word.name().unwrap_or_else(|| word.text.to_lowercase())));
    let makes_text = text.contains("||")
        || words.iter().any(|word| word.contains("text") || word.contains("char"))
        || columns().any(|column| column.generated.as_deref() == Some(text) && column.ty().is_text());
    makes_text && words.iter().any(|word| is_float(word))
}

impl Object {
    /// Whether a definition of the object may depend on a migrated correction.
    pub fn may_need_correction(&self) -> bool {
        marks(self).iter().any(|(_, is_marked)| *is_marked)
    }
}

/// The marks by which [`Catalog::depending_on`] finds an object.
pub(super) fn marks(object: &Object) -> [(Mark, bool); 6] {
    let (computed, table) = (computed(object), object.as_table());
    let stores_time = table.iter().flat_map(|table| &table.columns).any(|column| {
        !column.is_dropped && column.generated.is_some() && column.ty().contains(&|ty| ty == Type::Time)
    });
    let has_regex_in_code = match object {
        Object::Function(routine) => {
            let mut defaults = routine.declared.iter().filter_map(|parameter| parameter.default.as_deref());
            may_use_regex(&routine.body) || defaults.any(may_use_regex)
        }
        Object::View(view) => may_use_regex(&view.query),
        _ => false,
    };
    let code = match object {
        Object::Function(routine) => Some(&routine.body),
        Object::View(view) => Some(&view.query),
        Object::Table(table) => table.holds.as_ref().map(|view| &view.query),
        _ => None,
    };
    let policies = table.iter().flat_map(|table| &table.security.policies);
    let defaults = match object {
        Object::Function(routine) => &routine.declared[..],
        _ => &[],
    };
    let uncomputed = policies
        .flat_map(|policy| policy.using.iter().chain(&policy.check))
        .chain(object.triggers().iter().filter_map(|trigger| trigger.condition.as_ref()))
        .chain(table.iter().flat_map(|table| &table.columns).filter_map(|column| column.default.as_ref()))
        .chain(defaults.iter().filter_map(|parameter| parameter.default.as_ref()))
        .chain(code);
    // A function or a view may return the pattern to another definition.
    let has_word_boundary = |text: &String| {
        (text.contains(r"\b") || text.contains(r"\B")) && (code.is_some() || may_use_regex(text))
    };
    [
        (Mark::WordBoundary, uncomputed.clone().any(has_word_boundary)),
        (Mark::UncomputedRegex, uncomputed.clone().any(|text| may_use_regex(text))),
        (Mark::ComputedWithRegex, computed.iter().any(|text| may_use_regex(text))),
        (
            Mark::ComputedWithCasts,
            stores_time
                || computed.iter().any(|text| may_cast_to_time(text, table) || may_print_float(text, table)),
        ),
        (Mark::ComputedWithObjects, referenced_by_computed(object).next().is_some()),
        (Mark::RegexInCode, has_regex_in_code),
    ]
}
