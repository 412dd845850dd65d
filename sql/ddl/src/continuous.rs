//! `CREATE` and `ALTER MATERIALIZED VIEW` for continuous aggregates.

use super::Schema;
use super::column_definition::check_column_type;
use super::errors::{fail, wrong_object};
use trandb_sql_catalog::definitions::continuous::{BucketWidth, Continuous};
use trandb_sql_catalog::definitions::{Column, IndexColumn, MaterializedView, TEMPORARY, Table};
use trandb_sql_catalog::store::Placement;
use trandb_sql_expr::functions::time::bucket_grid::Buckets;
use trandb_sql_planner::bind::continuous::{Bucketed, bucketed};
use trandb_sql_planner::bind::kept_query;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{AlterTableAction, CreateTableAs, NamedOption, Query};
use trandb_sql_types::value::DAY;

/// The name of one of TimescaleDB's options, without its prefix.
fn own_name(option: &NamedOption) -> Option<&str> {
    option.name.strip_prefix("timescaledb.").or(option.name.strip_prefix("tsdb."))
}

/// Whether a statement creates a continuous aggregate.
pub fn is_continuous(create: &CreateTableAs) -> bool {
    create.is_materialized_view
        && create.table.options.iter().any(|option| own_name(option) == Some("continuous"))
}

/// Checks the options, and returns the new value of `materialized_only`.
fn materialized_only(options: &[NamedOption], before: bool) -> Result<bool> {
    options.iter().try_fold(before, |before, option| match (own_name(option), option.is_on()) {
        (Some("materialized_only"), Some(is_on)) => Ok(is_on),
        (Some("continuous" | "finalized"), Some(true)) | (Some("create_group_indexes"), Some(false)) => {
            Ok(before)
        }
        (Some("materialized_only" | "continuous"), None) => fail(
            state::INVALID_PARAMETER_VALUE,
            format!("option \"{}\" requires a Boolean value", option.name),
        ),
        _ => Err(SqlError::unsupported(format!(
            "{} = {} for a continuous aggregate",
            option.name,
            option.value.as_deref().unwrap_or("true")
        ))),
    })
}

/// Otherwise a lower bucket would straddle two upper ones.
fn check_stacked(lower: BucketWidth, upper: BucketWidth) -> Result<()> {
    use BucketWidth::{Fixed, Months};
    match (lower, upper) {
        (Fixed(lower), Fixed(upper)) | (Months { count: lower, .. }, Months { count: upper, .. })
            if upper % lower == 0 =>
        {
            Ok(())
        }
        (Fixed(lower), Months { .. }) if DAY % lower == 0 => Ok(()),
        _ => Err(SqlError::unsupported(
            "a continuous aggregate whose bucket width is not a multiple of its source's",
        )),
    }
}

impl Schema<'_> {
    /// Validates the query of a new aggregate.
    pub(super) fn aggregate_query(&self, query: &Query) -> Result<Bucketed> {
        let found = bucketed(query, self.environment)?;
        // Every write to the source pays for the aggregate.
        self.environment.authority.require_owner(found.source.id, &self.catalog)?;
        Buckets::new(&found.grid)?;
        let lower = found.source.continuous.as_ref();
        lower.map_or(Ok(()), |lower| check_stacked(lower.grid.width, found.grid.width))?;
        Ok(found)
    }

    /// Creates an empty aggregate. Its rows are stored in the order of their buckets.
    pub(super) async fn create_continuous(&mut self, create: &CreateTableAs) -> Result<()> {
        let materialized_only = materialized_only(&create.table.options, true)?;
        let Bucketed { source, fields, bucket, grid } = self.aggregate_query(&create.query)?;
        let names: Vec<String> = create.column_names.iter().map(|column| column.name.clone()).collect();
        if names.len() > fields.len() {
            return fail(state::SYNTAX_ERROR, "too many column names were specified");
        }

        let Some(mut table) = self.new_table(&create.table).await? else { return Ok(()) };
        if table.schema == TEMPORARY {
            return Err(SqlError::unsupported("a temporary continuous aggregate"));
        }
        for (at, field) in fields.iter().enumerate() {
            let name = names.get(at).unwrap_or(&field.name);
            check_column_type(name, field.ty)?;
            let column = Column { id: table.next_column_id(), ..self.column_for(name, field)? };
            self.declare_column(&mut table, column)?;
        }
        let bucket_column = table.columns[bucket].id;
        self.add_row_id(&mut table);
        table.rows.columns.insert(0, IndexColumn::ascending(bucket_column));
        table.rows.keyspace = self.keyspace(&table, table.id, Placement::Range).await?;

        let (query, needs) = kept_query(&create.query, &table.name, names, self.environment)?;
        let log = self.keyspace(&table, self.next_id().await?, Placement::Range).await?;
        table.holds = Some(Box::new(MaterializedView { query, needs, is_there: true }));
        table.continuous =
            Some(Box::new(Continuous { source: source.id, bucket_column, grid, log, materialized_only }));
        self.own.push(table.id);
        self.put_table(table);
        Ok(())
    }

    /// `SET` and `RESET`.
    pub(super) fn alter_continuous(&mut self, mut table: Table, action: &AlterTableAction) -> Result<()> {
        match (&mut table.continuous, action) {
            (Some(own), AlterTableAction::SetOptions(options)) => {
                own.materialized_only = materialized_only(options, own.materialized_only)?
            }
            (Some(own), AlterTableAction::ResetOptions(options))
                if options.iter().all(|option| own_name(option) == Some("materialized_only")) =>
            {
                own.materialized_only = true
            }
            _ => {
                return wrong_object(format!(
                    "this ALTER action cannot be performed on continuous aggregate {}",
                    table.name
                ));
            }
        }
        self.put_table(table);
        Ok(())
    }
}
