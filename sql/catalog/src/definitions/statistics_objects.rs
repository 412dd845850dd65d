//! The objects of `CREATE STATISTICS`. They are stored in the record of their table, but have their own schema and owner.

use super::{Catalog, ObjectId, RoleId, Table};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The definition of extended statistics. Its *keys* are its columns and then its expressions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StatisticsObject {
    pub id: ObjectId,
    pub schema: ObjectId,
    pub name: String,
    pub owner: RoleId,
    /// Column numbers, in ascending order.
    pub columns: Vec<u32>,
    pub expressions: Vec<String>,
    /// Empty for a single expression.
    pub kinds: Vec<StatisticsKind>,
    /// The value of `SET STATISTICS`: the most combinations that are listed. With zero, nothing is collected.
    pub target: Option<u32>,
}

/// A kind of statistics about several keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum StatisticsKind {
    Distinct,
    Dependencies,
    MostCommon,
}

impl StatisticsKind {
    pub const ALL: [Self; 3] = [Self::Distinct, Self::Dependencies, Self::MostCommon];

    pub fn name(self) -> &'static str {
        match self {
            Self::Distinct => "ndistinct",
            Self::Dependencies => "dependencies",
            Self::MostCommon => "mcv",
        }
    }

    /// Its letter in `pg_statistic_ext`.
    pub fn letter(self) -> char {
        match self {
            Self::Distinct => 'd',
            Self::Dependencies => 'f',
            Self::MostCommon => 'm',
        }
    }
}

impl Table {
    pub fn statistics_object(&self, id: ObjectId) -> Option<&StatisticsObject> {
        self.statistics_objects.iter().find(|object| object.id == id)
    }

    /// Removes statistics objects with their data and comments.
    pub fn remove_statistics_objects(&mut self, is_meant: impl Fn(&StatisticsObject) -> bool) {
        for removed in self.statistics_objects.extract_if(.., |object| is_meant(object)) {
            self.comments.retain(|(about, _)| *about != removed.id);
            if let Some(statistics) = &mut self.statistics {
                Arc::make_mut(statistics).extended.retain(|data| data.object != removed.id);
            }
        }
    }
}

impl Catalog {
    /// A statistics object and its table.
    pub fn statistics_object(&self, id: ObjectId) -> Option<(&Table, &StatisticsObject)> {
        let table = &**self.owner_of_part(id)?.as_table()?;
        Some((table, table.statistics_object(id)?))
    }

    pub fn statistics_object_named(
        &self,
        schema: ObjectId,
        name: &str,
    ) -> Option<(&Table, &StatisticsObject)> {
        self.statistics_objects().find(|(_, object)| object.schema == schema && object.name == name)
    }

    /// All statistics objects of the current database.
    pub fn statistics_objects(&self) -> impl Iterator<Item = (&Table, &StatisticsObject)> {
        let tables = self.marked_tables(super::Mark::StatisticsObjects);
        tables.flat_map(|table| table.statistics_objects.iter().map(move |object| (&**table, object)))
    }
}
