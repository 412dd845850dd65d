//! SQLSTATEs, by PostgreSQL's names for them.

/// Something is not supported.
pub const FEATURE_NOT_SUPPORTED: &str = "0A000";
/// `INSERT` has more or fewer values than columns.
pub const SYNTAX_ERROR: &str = "42601";
/// No such column.
pub const UNDEFINED_COLUMN: &str = "42703";
/// No such function, or none for these types.
pub const UNDEFINED_FUNCTION: &str = "42883";
/// No such table.
pub const UNDEFINED_TABLE: &str = "42P01";
/// No such parameter of the statement.
pub const UNDEFINED_PARAMETER: &str = "42P02";
/// No such type, index, constraint or other object.
pub const UNDEFINED_OBJECT: &str = "42704";
/// A column is named twice.
pub const DUPLICATE_COLUMN: &str = "42701";
/// There is such a table, index, view or sequence.
pub const DUPLICATE_TABLE: &str = "42P07";
/// There is such an object.
pub const DUPLICATE_OBJECT: &str = "42710";
/// There is such a schema.
pub const DUPLICATE_SCHEMA: &str = "42P06";
/// There is a database of that name.
pub const DUPLICATE_DATABASE: &str = "42P04";
/// A table is named twice in one `FROM`.
pub const DUPLICATE_ALIAS: &str = "42712";
/// There is such a prepared statement.
pub const DUPLICATE_PREPARED_STATEMENT: &str = "42P05";
/// There is such a cursor.
pub const DUPLICATE_CURSOR: &str = "42P03";
/// Several columns may be meant.
pub const AMBIGUOUS_COLUMN: &str = "42702";
/// Several functions may be meant.
pub const AMBIGUOUS_FUNCTION: &str = "42725";
/// A function with these parameters exists.
pub const DUPLICATE_FUNCTION: &str = "42723";
/// The definition of a function is inconsistent.
pub const INVALID_FUNCTION_DEFINITION: &str = "42P13";
/// A function has too many parameters.
pub const TOO_MANY_ARGUMENTS: &str = "54023";
/// A column is neither grouped nor aggregated.
pub const GROUPING_ERROR: &str = "42803";
/// A window function stands where none may.
pub const WINDOWING_ERROR: &str = "42P20";
/// A value has a type that does not fit.
pub const DATATYPE_MISMATCH: &str = "42804";
/// There is no such cast.
pub const CANNOT_COERCE: &str = "42846";
/// A parameter's type is not known.
pub const INDETERMINATE_DATATYPE: &str = "42P18";
/// A column is named that may not be.
pub const INVALID_COLUMN_REFERENCE: &str = "42P10";
/// An object is of another kind.
pub const WRONG_OBJECT_TYPE: &str = "42809";
/// A table is defined in a way that cannot be.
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
/// An index or the like is defined in a way that cannot be.
pub const INVALID_OBJECT_DEFINITION: &str = "42P17";
/// A foreign key does not fit what it refers to.
pub const INVALID_FOREIGN_KEY: &str = "42830";
/// A recursive query is not of the allowed form.
pub const INVALID_RECURSION: &str = "42P19";
/// A generated column is written to.
pub const GENERATED_ALWAYS: &str = "428C9";
/// The user may not do that.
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
/// A text is no value of its type.
pub const INVALID_TEXT_REPRESENTATION: &str = "22P02";
/// Bytes are no value of their type.
pub const INVALID_BINARY_REPRESENTATION: &str = "22P03";
/// A line of `COPY` cannot be read.
pub const BAD_COPY_FILE_FORMAT: &str = "22P04";
/// A text is too long for its column.
pub const STRING_DATA_RIGHT_TRUNCATION: &str = "22001";
/// A text is no date or time.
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
/// An escape has nothing behind it.
pub const INVALID_ESCAPE_SEQUENCE: &str = "22025";
/// A substring has a negative length.
pub const SUBSTRING_ERROR: &str = "22011";
/// A value is NULL where none may be.
pub const NULL_VALUE_NOT_ALLOWED: &str = "22004";
/// An array's subscript cannot be used.
pub const ARRAY_SUBSCRIPT_ERROR: &str = "2202E";
/// A character cannot be stored.
pub const CHARACTER_NOT_IN_REPERTOIRE: &str = "22021";
/// The client's encoding lacks a character.
pub const UNTRANSLATABLE_CHARACTER: &str = "22P05";
/// A subquery that stands for one value has several rows.
pub const CARDINALITY_VIOLATION: &str = "21000";
/// A value is missing.
pub const NOT_NULL_VIOLATION: &str = "23502";
/// A row refers to another one that is not there.
pub const FOREIGN_KEY_VIOLATION: &str = "23503";
/// There is such a row.
pub const UNIQUE_VIOLATION: &str = "23505";
/// A row conflicts with another one under an exclusion constraint.
pub const EXCLUSION_VIOLATION: &str = "23P01";
/// A check does not hold.
pub const CHECK_VIOLATION: &str = "23514";
/// Other objects need it.
pub const DEPENDENT_OBJECTS_STILL_EXIST: &str = "2BP01";
/// There is a transaction.
pub const ACTIVE_SQL_TRANSACTION: &str = "25001";
/// There is no transaction.
pub const NO_ACTIVE_SQL_TRANSACTION: &str = "25P01";
/// The transaction only reads.
pub const READ_ONLY_SQL_TRANSACTION: &str = "25006";
/// A statement of the transaction has failed.
pub const IN_FAILED_SQL_TRANSACTION: &str = "25P02";
/// The transaction met another one and can be run again.
pub const SERIALIZATION_FAILURE: &str = "40001";
/// Transactions waited for each other.
pub const DEADLOCK_DETECTED: &str = "40P01";
/// It is not known whether a transaction was done.
pub const STATEMENT_COMPLETION_UNKNOWN: &str = "40003";
/// A row's lock is held by somebody else.
pub const LOCK_NOT_AVAILABLE: &str = "55P03";
/// An object is not in the state for this.
pub const OBJECT_NOT_IN_PREREQUISITE_STATE: &str = "55000";
/// An object is in use.
pub const OBJECT_IN_USE: &str = "55006";
/// Somebody has cancelled the statement, or it took too long.
pub const QUERY_CANCELED: &str = "57014";
/// A transaction was open, and nothing was asked of it.
pub const IDLE_IN_TRANSACTION: &str = "25P03";
/// The node stops, or has no leader to ask.
pub const CANNOT_CONNECT_NOW: &str = "57P03";
/// A limit of this program.
pub const PROGRAM_LIMIT_EXCEEDED: &str = "54000";
/// A statement is nested too deep.
pub const STATEMENT_TOO_COMPLEX: &str = "54001";
/// A query selects too many columns.
pub const TOO_MANY_COLUMNS: &str = "54011";
/// As many are connected as may be.
pub const TOO_MANY_CONNECTIONS: &str = "53300";
/// The node stops.
pub const ADMIN_SHUTDOWN: &str = "57P01";
/// There is no room on disk for it.
pub const DISK_FULL: &str = "53100";
/// There is no memory left for it.
pub const OUT_OF_MEMORY: &str = "53200";
/// A sequence has no numbers left.
pub const SEQUENCE_GENERATOR_LIMIT_EXCEEDED: &str = "2200H";
/// `RAISE` in a function. [`super::SqlError::code`] has the SQLSTATE that it gave.
pub const RAISE_EXCEPTION: &str = "P0001";
/// A fault of ours.
pub const INTERNAL_ERROR: &str = "XX000";
/// Stored data cannot be read.
pub const DATA_CORRUPTED: &str = "XX001";
/// A connection to another server has failed.
pub const CONNECTION_FAILURE: &str = "08006";
/// The client does not keep to the protocol.
pub const PROTOCOL_VIOLATION: &str = "08P01";
/// The password is wrong.
pub const INVALID_PASSWORD: &str = "28P01";
/// The user may not sign in.
pub const INVALID_AUTHORIZATION: &str = "28000";
