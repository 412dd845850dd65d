//! Storage parameters and other physical properties. Except for `placement`, a placement policy, `toast_tuple_target` and a column's storage, they are hints that are validated, stored and shown.

use super::Schema;
use super::errors::{fail, invalid_placement, invalid_table, invalid_value, wrong_object};
use trandb_sql_catalog::definitions::{Column, Index, ReplicaIdentity, TEMPORARY, Table};
use trandb_sql_catalog::store::{POLICY_OPTIONS, Placement};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, NamedOption};

const STATISTICS_TARGET_MAX: i64 = 10_000;
const INT_MAX: f64 = i32::MAX as f64;

/// The values that a parameter accepts.
pub(super) enum Domain {
    Boolean,
    BooleanOrAuto,
    Number(f64, f64),
    /// The cluster checks it.
    Policy,
}

pub(super) fn of_table(name: &str) -> Option<Domain> {
    if POLICY_OPTIONS.contains(&name) {
        return Some(Domain::Policy);
    }
    Some(match name.strip_prefix("toast.").unwrap_or(name) {
        "fillfactor" => Domain::Number(10.0, 100.0),
        "toast_tuple_target" => Domain::Number(128.0, 8160.0),
        "parallel_workers" => Domain::Number(0.0, 1024.0),
        "log_autovacuum_min_duration" => Domain::Number(-1.0, INT_MAX),
        "autovacuum_enabled" | "vacuum_truncate" | "user_catalog_table" => Domain::Boolean,
        "vacuum_index_cleanup" => Domain::BooleanOrAuto,
        other => match other.strip_prefix("autovacuum_")?.trim_start_matches("multixact_") {
            "vacuum_scale_factor"
            | "vacuum_insert_scale_factor"
            | "analyze_scale_factor"
            | "vacuum_cost_delay" => Domain::Number(0.0, 100.0),
            "vacuum_threshold" | "analyze_threshold" | "vacuum_cost_limit" => Domain::Number(0.0, INT_MAX),
            "freeze_min_age" | "freeze_max_age" | "freeze_table_age" => Domain::Number(0.0, 2e9),
            "vacuum_insert_threshold" => Domain::Number(-1.0, INT_MAX),
            _ => return None,
        },
    })
}

pub(super) fn of_column(name: &str) -> Option<Domain> {
    matches!(name, "n_distinct" | "n_distinct_inherited").then_some(Domain::Number(-1.0, f64::MAX))
}

pub(super) fn set_parameters(
    stored: &mut Vec<(String, String)>,
    options: &[NamedOption],
    domain: fn(&str) -> Option<Domain>,
) -> Result<()> {
    for option in options {
        let (name, value) = (&option.name, option.value.as_deref().unwrap_or("true"));
        let is_valid = match domain(name) {
            None => {
                return fail(state::INVALID_PARAMETER_VALUE, format!("unrecognized parameter \"{name}\""));
            }
            Some(Domain::Policy) => option.value.is_some(),
            Some(Domain::Boolean) => option.is_on().is_some(),
            Some(Domain::BooleanOrAuto) => option.is_on().is_some() || value.eq_ignore_ascii_case("auto"),
            Some(Domain::Number(min, max)) => {
                value.parse().is_ok_and(|number: f64| (min..=max).contains(&number))
            }
        };
        if !is_valid {
            return Err(invalid_value(name, value));
        }
        stored.retain(|(other, _)| other != name);
        // No table has a TOAST table, which would show the parameter.
        if !name.starts_with("toast.") {
            stored.push((name.clone(), value.to_owned()));
        }
    }
    Ok(())
}

pub(super) fn reset_parameters(stored: &mut Vec<(String, String)>, options: &[NamedOption]) -> Result<()> {
    if options.iter().any(|option| option.value.is_some()) {
        return fail(state::SYNTAX_ERROR, "RESET must not include values for parameters");
    }
    stored.retain(|(name, _)| options.iter().all(|option| option.name != *name));
    Ok(())
}

pub(super) fn set_statistics_target(column: &mut Column, target: i64) -> Result<()> {
    if target < -1 {
        return fail(state::INVALID_PARAMETER_VALUE, format!("statistics target {target} is too low"));
    }
    column.statistics_target = (target >= 0).then_some(target.min(STATISTICS_TARGET_MAX) as i32);
    Ok(())
}

pub(super) fn set_storage(column: &mut Column, storage: &str) -> Result<()> {
    column.storage = Some(match &*storage.to_lowercase() {
        "plain" => 'p',
        "main" => 'm',
        "external" => 'e',
        "extended" => 'x',
        _ => return fail(state::INVALID_PARAMETER_VALUE, format!("invalid storage type \"{storage}\"")),
    });
    if column.storage != Some('p') && column.ty().size() > 0 {
        return fail(
            state::FEATURE_NOT_SUPPORTED,
            format!("column data type {} can only have storage PLAIN", column.ty()),
        );
    }
    Ok(())
}

pub(super) fn set_compression(column: &mut Column, method: &str) -> Result<()> {
    column.compression = match &*method.to_lowercase() {
        "default" => None,
        _ if column.ty().size() > 0 => {
            return Err(SqlError::unsupported(format!("compression of type {}", column.ty())));
        }
        "pglz" => Some('p'),
        "lz4" => Some('l'),
        _ => return fail(state::INVALID_PARAMETER_VALUE, format!("invalid compression method \"{method}\"")),
    };
    Ok(())
}

fn index_of<'a>(table: &'a Table, name: &str) -> Result<&'a Index> {
    table.all_indexes().find(|index| index.name == name).ok_or_else(|| {
        SqlError::new(
            state::UNDEFINED_OBJECT,
            format!("index \"{name}\" for table \"{}\" does not exist", table.name),
        )
    })
}

pub(super) fn cluster_on(table: &mut Table, name: Option<&ast::Ident>) -> Result<()> {
    let index = name.map(|name| index_of(table, &name.name)).transpose()?;
    if table.is_partitioned() || index.is_some_and(|index| index.only_if.is_some()) {
        return Err(SqlError::unsupported("clustering on a partial or partitioned index"));
    }
    table.clustered_on = index.map(|index| index.id);
    Ok(())
}

pub(super) fn set_replica_identity(table: &mut Table, identity: &ast::ReplicaIdentity) -> Result<()> {
    table.replica_identity = match identity {
        ast::ReplicaIdentity::Default => ReplicaIdentity::Default,
        ast::ReplicaIdentity::Full => ReplicaIdentity::Full,
        ast::ReplicaIdentity::Nothing => ReplicaIdentity::Nothing,
        ast::ReplicaIdentity::Index(name) => {
            let index = index_of(table, &name.name)?;
            let mut columns = index.columns.iter().filter_map(|part| table.column(part.column));
            if !index.is_unique || index.only_if.is_some() || columns.any(|column| !column.not_null) {
                return wrong_object(format!("index \"{}\" cannot be used as replica identity", index.name));
            }
            ReplicaIdentity::Index(index.id)
        }
    };
    Ok(())
}

impl Schema<'_> {
    /// Stores the options of a new table, and returns its placement. That of a partition defaults to its parent's.
    pub(super) fn table_options(&self, table: &mut Table, options: &[NamedOption]) -> Result<Placement> {
        let parent = table.partition_parent().and_then(|id| self.catalog.table(id));
        let mut placement = parent
            .map_or(Ok(Placement::default()), |parent| self.placement(parent, &parent.rows.keyspace))?;
        for option in options {
            match (&*option.name, &*option.value.as_deref().unwrap_or("true").to_lowercase()) {
                ("placement", value @ ("column" | "range" | "reference")) => {
                    placement = if value == "range" { Placement::Range } else { Placement::Column };
                    self.mark_reference(table, value == "reference")?;
                }
                ("placement", other) => return Err(invalid_placement(other)),
                ("oids", _) if option.is_on() == Some(false) => {}
                ("oids", _) => return Err(SqlError::unsupported("a table declared WITH OIDS")),
                (name, _) if name.starts_with("tsdb.") || name.starts_with("timescaledb.") => {
                    let error = SqlError::unsupported(format!("the option {name} in CREATE TABLE"));
                    return Err(error.hint("Use create_hypertable and ALTER TABLE."));
                }
                _ => set_parameters(&mut table.options, std::slice::from_ref(option), of_table)?,
            }
        }
        self.check_table_policy(table)?;
        Ok(placement)
    }

    /// `CLUSTER`. It records the index, and leaves the rows in the order of their primary key.
    pub(super) fn cluster(
        &mut self,
        name: Option<&ast::QualifiedName>,
        index: Option<&ast::Ident>,
    ) -> Result<()> {
        let Some(mut table) = name.map(|name| self.plain_table(name)).transpose()? else { return Ok(()) };
        if index.is_some() {
            cluster_on(&mut table, index)?;
        } else if table.all_indexes().all(|index| table.clustered_on != Some(index.id)) {
            return fail(
                state::UNDEFINED_OBJECT,
                format!("there is no previously clustered index for table \"{}\"", table.name),
            );
        }
        self.put_table(table);
        Ok(())
    }

    /// `SET LOGGED` and `SET UNLOGGED`.
    pub(super) fn set_logged(&mut self, table: &mut Table, is_logged: bool) -> Result<()> {
        if table.schema == TEMPORARY {
            return invalid_table(format!(
                "cannot change logged status of table \"{}\" because it is temporary",
                table.name
            ));
        }
        let related: Vec<_> = match is_logged {
            true => table.foreign_keys.iter().filter_map(|key| self.catalog.table(key.to).cloned()).collect(),
            false => self.catalog.references_to(table.id).into_iter().map(|(from, _)| from).collect(),
        };
        if let Some(other) =
            related.iter().find(|other| other.id != table.id && other.is_unlogged == is_logged)
        {
            return invalid_table(format!(
                "could not change logged status of table \"{}\" because of a foreign key with table \"{}\"",
                table.name, other.name
            ));
        }
        table.is_unlogged = !is_logged;
        for sequence in self.sequences_of(table.id) {
            self.edit_sequence(&sequence, |sequence| sequence.is_unlogged = !is_logged);
        }
        Ok(())
    }
}
