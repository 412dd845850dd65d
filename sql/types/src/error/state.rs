//! SQLSTATEs, by PostgreSQL's names for them.

/// Something is not supported.
pub const FEATURE_NOT_SUPPORTED: &str = "0A000";
/// A statement is malformed.
pub const SYNTAX_ERROR: &str = "42601";
/// No such column.
pub const UNDEFINED_COLUMN: &str = "42703";
/// No such function, or no overload for these types.
pub const UNDEFINED_FUNCTION: &str = "42883";
/// No such table.
pub const UNDEFINED_TABLE: &str = "42P01";
/// No such parameter of the statement.
pub const UNDEFINED_PARAMETER: &str = "42P02";
/// No such type, index, constraint or other object.
pub const UNDEFINED_OBJECT: &str = "42704";
/// A column is named twice.
pub const DUPLICATE_COLUMN: &str = "42701";
/// The table, index, view or sequence already exists.
pub const DUPLICATE_TABLE: &str = "42P07";
/// The object already exists.
pub const DUPLICATE_OBJECT: &str = "42710";
/// The schema already exists.
pub const DUPLICATE_SCHEMA: &str = "42P06";
/// The database already exists.
pub const DUPLICATE_DATABASE: &str = "42P04";
/// A table is named twice in one `FROM`.
pub const DUPLICATE_ALIAS: &str = "42712";
/// The prepared statement already exists.
pub const DUPLICATE_PREPARED_STATEMENT: &str = "42P05";
/// The cursor already exists.
pub const DUPLICATE_CURSOR: &str = "42P03";
/// A column reference is ambiguous.
pub const AMBIGUOUS_COLUMN: &str = "42702";
/// A function call is ambiguous.
pub const AMBIGUOUS_FUNCTION: &str = "42725";
/// A function with these parameters exists.
pub const DUPLICATE_FUNCTION: &str = "42723";
/// The definition of a function is inconsistent.
pub const INVALID_FUNCTION_DEFINITION: &str = "42P13";
/// A function has too many parameters.
pub const TOO_MANY_ARGUMENTS: &str = "54023";
/// A column is neither grouped nor aggregated.
pub const GROUPING_ERROR: &str = "42803";
/// A window function is used where none is allowed.
pub const WINDOWING_ERROR: &str = "42P20";
/// A value has the wrong type.
pub const DATATYPE_MISMATCH: &str = "42804";
/// There is no such cast.
pub const CANNOT_COERCE: &str = "42846";
/// A column reference is not allowed here.
pub const INVALID_COLUMN_REFERENCE: &str = "42P10";
/// An object is of another kind.
pub const WRONG_OBJECT_TYPE: &str = "42809";
/// A table definition is invalid.
pub const INVALID_TABLE_DEFINITION: &str = "42P16";
/// A column's definition is inconsistent.
pub const INVALID_COLUMN_DEFINITION: &str = "42611";
/// Two collations conflict.
pub const COLLATION_MISMATCH: &str = "42P21";
/// An operation needs a collation, and those of its inputs conflict.
pub const INDETERMINATE_COLLATION: &str = "42P22";
/// A row is not visible in the view that it was written through.
pub const WITH_CHECK_OPTION_VIOLATION: &str = "44000";
/// A trigger has changed a row that its statement is about to change.
pub const TRIGGERED_DATA_CHANGE_VIOLATION: &str = "27000";
/// A trigger function returned a row where it must not.
pub const TRIGGER_PROTOCOL_VIOLATED: &str = "39P01";
/// A cursor is not positioned on a row.
pub const INVALID_CURSOR_STATE: &str = "24000";
/// A cursor's statement returns no rows.
pub const INVALID_CURSOR_DEFINITION: &str = "42P11";
/// A function cannot end the transaction here.
pub const INVALID_TRANSACTION_TERMINATION: &str = "2D000";
/// A time zone's offset is out of range.
pub const INVALID_TIME_ZONE_DISPLACEMENT: &str = "22009";
/// A field of an interval is out of range.
pub const INTERVAL_FIELD_OVERFLOW: &str = "22015";
/// An element of `CREATE SCHEMA` names another schema.
pub const INVALID_SCHEMA_DEFINITION: &str = "42P15";
/// The definition of an index or a similar object is invalid.
pub const INVALID_OBJECT_DEFINITION: &str = "42P17";
/// Nothing determines the type of an expression.
pub const INDETERMINATE_DATATYPE: &str = "42P18";
/// A foreign key does not match the referenced table.
pub const INVALID_FOREIGN_KEY: &str = "42830";
/// A recursive query is not of the allowed form.
pub const INVALID_RECURSION: &str = "42P19";
/// A generated column is written to.
pub const GENERATED_ALWAYS: &str = "428C9";
/// The user lacks a privilege.
pub const INSUFFICIENT_PRIVILEGE: &str = "42501";
/// No such schema.
pub const INVALID_SCHEMA_NAME: &str = "3F000";
/// No such database.
pub const INVALID_CATALOG_NAME: &str = "3D000";
/// No such prepared statement.
pub const INVALID_STATEMENT_NAME: &str = "26000";
/// No such cursor or portal.
pub const INVALID_CURSOR_NAME: &str = "34000";
/// No such savepoint.
pub const INVALID_SAVEPOINT: &str = "3B001";
/// A number is too large or too small.
pub const NUMERIC_VALUE_OUT_OF_RANGE: &str = "22003";
/// A division by zero.
pub const DIVISION_BY_ZERO: &str = "22012";
/// A text is not a valid value of its type.
pub const INVALID_TEXT_REPRESENTATION: &str = "22P02";
/// Binary data is not a valid value of its type.
pub const INVALID_BINARY_REPRESENTATION: &str = "22P03";
/// A line of `COPY` cannot be read.
pub const BAD_COPY_FILE_FORMAT: &str = "22P04";
/// A text is too long for its column.
pub const STRING_DATA_RIGHT_TRUNCATION: &str = "22001";
/// A text is not a valid date or time.
pub const INVALID_DATETIME_FORMAT: &str = "22007";
/// A date or time does not exist or is out of range.
pub const DATETIME_FIELD_OVERFLOW: &str = "22008";
/// A parameter's value cannot be used.
pub const INVALID_PARAMETER_VALUE: &str = "22023";
/// A regular expression cannot be read.
pub const INVALID_REGULAR_EXPRESSION: &str = "2201B";
/// A limit is negative.
pub const INVALID_ROW_COUNT_IN_LIMIT: &str = "2201W";
/// An offset is negative.
pub const INVALID_ROW_COUNT_IN_OFFSET: &str = "2201X";
/// An escape sequence is incomplete.
pub const INVALID_ESCAPE_SEQUENCE: &str = "22025";
/// A substring has a negative length.
pub const SUBSTRING_ERROR: &str = "22011";
/// A value is NULL where that is not allowed.
pub const NULL_VALUE_NOT_ALLOWED: &str = "22004";
/// An array's subscript cannot be used.
pub const ARRAY_SUBSCRIPT_ERROR: &str = "2202E";
/// A character cannot be stored.
pub const CHARACTER_NOT_IN_REPERTOIRE: &str = "22021";
/// The client's encoding lacks a character.
pub const UNTRANSLATABLE_CHARACTER: &str = "22P05";
/// A subquery that stands for one value has several rows.
pub const CARDINALITY_VIOLATION: &str = "21000";
/// A `NOT NULL` column is NULL.
pub const NOT_NULL_VIOLATION: &str = "23502";
/// A referenced row does not exist.
pub const FOREIGN_KEY_VIOLATION: &str = "23503";
/// A key is a duplicate.
pub const UNIQUE_VIOLATION: &str = "23505";
/// A row conflicts with another one under an exclusion constraint.
pub const EXCLUSION_VIOLATION: &str = "23P01";
/// A check constraint is violated.
pub const CHECK_VIOLATION: &str = "23514";
/// Other objects depend on the object.
pub const DEPENDENT_OBJECTS_STILL_EXIST: &str = "2BP01";
/// A transaction is in progress.
pub const ACTIVE_SQL_TRANSACTION: &str = "25001";
/// There is no transaction.
pub const NO_ACTIVE_SQL_TRANSACTION: &str = "25P01";
/// The transaction is read-only.
pub const READ_ONLY_SQL_TRANSACTION: &str = "25006";
/// A statement of the transaction has failed.
pub const IN_FAILED_SQL_TRANSACTION: &str = "25P02";
/// The transaction conflicted with another one, and can be retried.
pub const SERIALIZATION_FAILURE: &str = "40001";
/// Transactions waited for each other.
pub const DEADLOCK_DETECTED: &str = "40P01";
/// The outcome of a transaction is unknown.
pub const STATEMENT_COMPLETION_UNKNOWN: &str = "40003";
/// Another transaction holds a row's lock.
pub const LOCK_NOT_AVAILABLE: &str = "55P03";
/// An object is not in the required state.
pub const OBJECT_NOT_IN_PREREQUISITE_STATE: &str = "55000";
/// An object is in use.
pub const OBJECT_IN_USE: &str = "55006";
/// The statement was cancelled, or timed out.
pub const QUERY_CANCELED: &str = "57014";
/// An open transaction was idle for too long.
pub const IDLE_IN_TRANSACTION: &str = "25P03";
/// The node is stopping, or no leader is available.
pub const CANNOT_CONNECT_NOW: &str = "57P03";
/// An implementation limit is exceeded.
pub const PROGRAM_LIMIT_EXCEEDED: &str = "54000";
/// A statement is nested too deep.
pub const STATEMENT_TOO_COMPLEX: &str = "54001";
/// A query selects too many columns.
pub const TOO_MANY_COLUMNS: &str = "54011";
/// The connection limit is reached.
pub const TOO_MANY_CONNECTIONS: &str = "53300";
/// The node is stopping.
pub const ADMIN_SHUTDOWN: &str = "57P01";
/// The disk is full.
pub const DISK_FULL: &str = "53100";
/// There is not enough memory.
pub const OUT_OF_MEMORY: &str = "53200";
/// A sequence is exhausted.
pub const SEQUENCE_GENERATOR_LIMIT_EXCEEDED: &str = "2200H";
/// `RAISE` in a function. [`super::SqlError::code`] has the SQLSTATE that it gave.
pub const RAISE_EXCEPTION: &str = "P0001";
/// An internal error.
pub const INTERNAL_ERROR: &str = "XX000";
/// Stored data cannot be read.
pub const DATA_CORRUPTED: &str = "XX001";
/// A connection to another server has failed.
pub const CONNECTION_FAILURE: &str = "08006";
/// The client has violated the protocol.
pub const PROTOCOL_VIOLATION: &str = "08P01";
/// The password is wrong.
pub const INVALID_PASSWORD: &str = "28P01";
/// The user may not sign in.
pub const INVALID_AUTHORIZATION: &str = "28000";
