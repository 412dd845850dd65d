//! Sequences, and the columns that draw their values from them.

use super::Schema;
use super::names::Target;
use trandb_sql_catalog::definitions::{Column, Object, ObjectId, Relation, Sequence, Table};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, ObjectKind, SequenceOption};
use trandb_sql_types::value::bounds;

use std::sync::Arc;

impl Schema<'_> {
    pub(super) async fn create_sequence(
        &mut self,
        name: &ast::QualifiedName,
        if_not_exists: bool,
        (is_temporary, is_unlogged): (bool, bool),
        options: &[SequenceOption],
    ) -> Result<()> {
        let (schema, name) = self.place(&self.catalog.object_name(name)?, is_temporary)?;
        if self.catalog.is_taken(schema, &name) {
            return self.skip_if(if_not_exists, self.already_exists(&name));
        }
        let ty = self.sequence_type(options, Type::Int8)?;
        let new = Sequence { is_unlogged, ..new_sequence(self.next_id().await?, schema, name, ty) };
        let mut sequence = with_options(new, options, ty, true)?;
        self.set_owning_column(&mut sequence, options)?;
        self.put_new_sequence(sequence, options).await
    }

    async fn put_new_sequence(&mut self, sequence: Sequence, options: &[SequenceOption]) -> Result<()> {
        match restart(options) {
            Some(number) => self.restart_sequence(sequence, number).await?,
            None => self.put(Object::Sequence(Arc::new(sequence))),
        }
        Ok(())
    }

    pub(super) fn edit_sequence(&mut self, sequence: &Sequence, edit: impl FnOnce(&mut Sequence)) {
        let mut sequence = sequence.clone();
        edit(&mut sequence);
        self.put(Object::Sequence(Arc::new(sequence)));
    }

    fn sequence_type(&self, options: &[SequenceOption], default: Type) -> Result<Type> {
        let written = options
            .iter()
            .rev()
            .find_map(|option| if let SequenceOption::As(ty) = option { Some(ty) } else { None });
        let ty = written.map_or(Ok(default), |ty| self.data_type(ty).map(|(ty, _)| ty))?;
        let message = "sequence type must be smallint, integer, or bigint";
        if ty.is_integer() { Ok(ty) } else { Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message)) }
    }

    fn set_owning_column(&self, sequence: &mut Sequence, options: &[SequenceOption]) -> Result<()> {
        for option in options {
            match option {
                SequenceOption::OwnedBy(_) if self.identity_column(sequence).is_some() => {
                    return Err(SqlError::new(
                        state::FEATURE_NOT_SUPPORTED,
                        "cannot change ownership of identity sequence",
                    ));
                }
                SequenceOption::OwnedBy(column) => {
                    sequence.owner =
                        column.as_ref().map(|column| self.owner(column, sequence.schema)).transpose()?
                }
                SequenceOption::Name(_) => {
                    return Err(SqlError::new(state::SYNTAX_ERROR, "invalid sequence option SEQUENCE NAME"));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Changes a sequence.
    ///
    /// # Errors
    /// `42P01` if it does not exist, and `22023`.
    pub(crate) async fn alter_sequence(
        &mut self,
        name: &ast::QualifiedName,
        if_exists: bool,
        options: &[SequenceOption],
    ) -> Result<()> {
        let Some(Target::Relation(Object::Sequence(before))) =
            self.target(ObjectKind::Sequence, name, if_exists)?
        else {
            return Ok(());
        };
        let ty = self.sequence_type(options, Type::of_oid(before.type_id).unwrap_or(Type::Int8))?;
        self.apply_sequence_options(&before, options, ty).await
    }

    pub(super) async fn apply_sequence_options(
        &mut self,
        before: &Sequence,
        options: &[SequenceOption],
        ty: Type,
    ) -> Result<()> {
        let mut sequence = with_options(before.clone(), options, ty, false)?;
        self.set_owning_column(&mut sequence, options)?;
        match restart(options) {
            Some(number) => self.restart_sequence(sequence, number).await,
            None => self.change_sequence(before, sequence).await,
        }
    }

    /// Stores a sequence whose next value is `number`, or else its start.
    pub(super) async fn restart_sequence(
        &mut self,
        mut sequence: Sequence,
        number: Option<i64>,
    ) -> Result<()> {
        let number = number.unwrap_or(sequence.start);
        check_range(&sequence, number)?;

        sequence.changed = self.next_id().await?;
        (sequence.counter, sequence.origin) = (sequence.changed, Some(number));
        self.put(Object::Sequence(Arc::new(sequence)));
        Ok(())
    }

    /// Stores a sequence that continues from the position of `before`.
    async fn change_sequence(&mut self, before: &Sequence, mut sequence: Sequence) -> Result<()> {
        // Values that this node holds must not count against new bounds.
        self.sequences.release(before, self.database).await?;
        let position = self.sequences.position(before, self.database).await?;
        check_range(&sequence, position.last_value)?;

        let origin = i64::try_from(position.origin_for(before, &sequence)).map_err(|_| {
            let message = format!("the next value of sequence \"{}\" would be out of range", sequence.name);
            SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, message)
        })?;
        let keeps_blocks = origin == before.origin()
            && sequence.increment == before.increment
            && !(before.cycles && (sequence.min, sequence.max) != (before.min, before.max))
            && sequence.min <= before.min
            && sequence.max >= before.max;
        if !keeps_blocks {
            sequence.changed = self.next_id().await?;
        }

        sequence.origin = Some(origin);
        self.put(Object::Sequence(Arc::new(sequence)));
        Ok(())
    }

    /// The sequences that a table's columns own.
    pub(super) fn sequences_of(&self, table: ObjectId) -> Vec<Arc<Sequence>> {
        self.catalog.sequences_of(table).cloned().collect()
    }

    /// The column that `OWNED BY` names.
    fn owner(&self, name: &ast::QualifiedName, schema: ObjectId) -> Result<(ObjectId, u32)> {
        let column = name.name();
        let Some(table) = name.parent() else {
            return Err(SqlError::new(state::SYNTAX_ERROR, "invalid OWNED BY option")
                .hint("Specify OWNED BY table.column or OWNED BY NONE."));
        };
        let name = self.catalog.object_name(&table)?;
        let Relation::Table(table) = self.catalog.relation(&name, &self.environment.path)? else {
            return Err(SqlError::new(state::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a table")));
        };
        if table.schema != schema {
            let message = "sequence must be in same schema as table it is linked to";
            return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        let missing = || {
            let message = format!("column \"{column}\" of relation \"{}\" does not exist", table.name);
            SqlError::new(state::UNDEFINED_COLUMN, message)
        };
        Ok((table.id, table.column_named(column).ok_or_else(missing)?.id))
    }

    /// Creates a sequence that a column owns and draws its values from.
    pub(super) async fn number(
        &mut self,
        table: &Table,
        column: &mut Column,
        options: &[SequenceOption],
    ) -> Result<()> {
        let named = options
            .iter()
            .find_map(|option| if let SequenceOption::Name(name) = option { Some(name) } else { None });
        let name = match named.map(|name| name.name().to_owned()) {
            Some(name) if self.catalog.is_taken(table.schema, &name) => {
                return Err(self.already_exists(&name));
            }
            Some(name) => name,
            None => self.free_name(table.schema, &[&table.name, &column.name], "seq", &[]),
        };
        let sequence = Sequence {
            owner: Some((table.id, column.id)),
            is_unlogged: table.is_unlogged,
            ..new_sequence(self.next_id().await?, table.schema, name, column.ty())
        };
        let sequence = with_options(sequence, options, column.ty(), true)?;
        (column.default, column.not_null) = (Some(sequence.call()), true);
        self.put_new_sequence(sequence, options).await
    }
}

/// Returns the number of `RESTART`, if a statement has that option.
fn restart(options: &[SequenceOption]) -> Option<Option<i64>> {
    options
        .iter()
        .rev()
        .find_map(|option| if let SequenceOption::Restart(number) = option { Some(*number) } else { None })
}

fn check_range(sequence: &Sequence, value: i64) -> Result<()> {
    let message = match value {
        _ if value < sequence.min => {
            format!("RESTART value ({value}) cannot be less than MINVALUE ({})", sequence.min)
        }
        _ if value > sequence.max => {
            format!("RESTART value ({value}) cannot be greater than MAXVALUE ({})", sequence.max)
        }
        _ => return Ok(()),
    };
    Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message))
}

/// A sequence that counts up from one.
fn new_sequence(id: ObjectId, schema: ObjectId, name: String, ty: Type) -> Sequence {
    Sequence {
        id,
        schema,
        name,
        increment: 1,
        start: 1,
        min: 1,
        max: bounds(ty).1,
        type_id: ty.oid(),
        cache: 1,
        ..Sequence::default()
    }
}

/// Applies a statement's options to a sequence. The other properties stay unchanged, unless the sequence is new.
fn with_options(
    mut sequence: Sequence,
    options: &[SequenceOption],
    ty: Type,
    is_new: bool,
) -> Result<Sequence> {
    // A bound that was the limit of the old type becomes the limit of the new one.
    let (before, (least, greatest)) = (Type::of_oid(sequence.type_id).map_or((0, 0), bounds), bounds(ty));
    let kept = |value: i64, old: i64, new: i64| (!is_new).then_some(if value == old { new } else { value });
    let (mut min, mut max) = (kept(sequence.min, before.0, least), kept(sequence.max, before.1, greatest));
    let mut start = (!is_new).then_some(sequence.start);
    sequence.type_id = ty.oid();
    for option in options {
        match *option {
            SequenceOption::Increment(by) => sequence.increment = by,
            SequenceOption::MinValue(value) => min = value,
            SequenceOption::MaxValue(value) => max = value,
            SequenceOption::Start(value) => start = Some(value),
            SequenceOption::Cycle(cycles) => sequence.cycles = cycles,
            SequenceOption::Cache(count) => sequence.cache = count,
            SequenceOption::As(_)
            | SequenceOption::Restart(_)
            | SequenceOption::OwnedBy(_)
            | SequenceOption::Name(_) => {}
        }
    }
    if sequence.increment == 0 {
        return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, "INCREMENT must not be zero"));
    }
    if sequence.cache < 1 {
        let message = format!("CACHE ({}) must be greater than zero", sequence.cache);
        return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message));
    }
    let is_up = sequence.increment > 0;
    sequence.min = min.unwrap_or(if is_up { 1 } else { least });
    sequence.max = max.unwrap_or(if is_up { greatest } else { -1 });
    sequence.start = start.unwrap_or(if is_up { sequence.min } else { sequence.max });
    for (option, value) in [("MAXVALUE", sequence.max), ("MINVALUE", sequence.min)] {
        if !(least..=greatest).contains(&value) {
            let message = format!("{option} ({value}) is out of range for sequence data type {ty}");
            return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message));
        }
    }
    if sequence.min >= sequence.max {
        let message = format!("MINVALUE ({}) must be less than MAXVALUE ({})", sequence.min, sequence.max);
        return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message));
    }
    if !(sequence.min..=sequence.max).contains(&sequence.start) {
        let message = format!(
            "START value ({}) must lie between MINVALUE ({}) and MAXVALUE ({})",
            sequence.start, sequence.min, sequence.max
        );
        return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message));
    }
    Ok(sequence)
}
