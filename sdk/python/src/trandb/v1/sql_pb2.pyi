from trandb.v1 import error_pb2 as _error_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class TransactionStatus(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    TRANSACTION_STATUS_UNSPECIFIED: _ClassVar[TransactionStatus]
    TRANSACTION_STATUS_IDLE: _ClassVar[TransactionStatus]
    TRANSACTION_STATUS_OPEN: _ClassVar[TransactionStatus]
    TRANSACTION_STATUS_FAILED: _ClassVar[TransactionStatus]
TRANSACTION_STATUS_UNSPECIFIED: TransactionStatus
TRANSACTION_STATUS_IDLE: TransactionStatus
TRANSACTION_STATUS_OPEN: TransactionStatus
TRANSACTION_STATUS_FAILED: TransactionStatus

class Value(_message.Message):
    __slots__ = ("bool_value", "int_value", "float_value", "text_value", "bytes_value", "decimal_value", "timestamp_value", "local_timestamp_value", "date_value", "array_value", "utc_offset", "type_oid")
    BOOL_VALUE_FIELD_NUMBER: _ClassVar[int]
    INT_VALUE_FIELD_NUMBER: _ClassVar[int]
    FLOAT_VALUE_FIELD_NUMBER: _ClassVar[int]
    TEXT_VALUE_FIELD_NUMBER: _ClassVar[int]
    BYTES_VALUE_FIELD_NUMBER: _ClassVar[int]
    DECIMAL_VALUE_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_VALUE_FIELD_NUMBER: _ClassVar[int]
    LOCAL_TIMESTAMP_VALUE_FIELD_NUMBER: _ClassVar[int]
    DATE_VALUE_FIELD_NUMBER: _ClassVar[int]
    ARRAY_VALUE_FIELD_NUMBER: _ClassVar[int]
    UTC_OFFSET_FIELD_NUMBER: _ClassVar[int]
    TYPE_OID_FIELD_NUMBER: _ClassVar[int]
    bool_value: bool
    int_value: int
    float_value: float
    text_value: str
    bytes_value: bytes
    decimal_value: str
    timestamp_value: int
    local_timestamp_value: int
    date_value: int
    array_value: Row
    utc_offset: int
    type_oid: int
    def __init__(self, bool_value: _Optional[bool] = ..., int_value: _Optional[int] = ..., float_value: _Optional[float] = ..., text_value: _Optional[str] = ..., bytes_value: _Optional[bytes] = ..., decimal_value: _Optional[str] = ..., timestamp_value: _Optional[int] = ..., local_timestamp_value: _Optional[int] = ..., date_value: _Optional[int] = ..., array_value: _Optional[_Union[Row, _Mapping]] = ..., utc_offset: _Optional[int] = ..., type_oid: _Optional[int] = ...) -> None: ...

class Row(_message.Message):
    __slots__ = ("values",)
    VALUES_FIELD_NUMBER: _ClassVar[int]
    values: _containers.RepeatedCompositeFieldContainer[Value]
    def __init__(self, values: _Optional[_Iterable[_Union[Value, _Mapping]]] = ...) -> None: ...

class Column(_message.Message):
    __slots__ = ("name", "type_oid")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TYPE_OID_FIELD_NUMBER: _ClassVar[int]
    name: str
    type_oid: int
    def __init__(self, name: _Optional[str] = ..., type_oid: _Optional[int] = ...) -> None: ...

class SessionRequest(_message.Message):
    __slots__ = ("open", "execute", "prepare", "bulk_insert")
    class Open(_message.Message):
        __slots__ = ("database", "settings")
        class SettingsEntry(_message.Message):
            __slots__ = ("key", "value")
            KEY_FIELD_NUMBER: _ClassVar[int]
            VALUE_FIELD_NUMBER: _ClassVar[int]
            key: str
            value: str
            def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
        DATABASE_FIELD_NUMBER: _ClassVar[int]
        SETTINGS_FIELD_NUMBER: _ClassVar[int]
        database: str
        settings: _containers.ScalarMap[str, str]
        def __init__(self, database: _Optional[str] = ..., settings: _Optional[_Mapping[str, str]] = ...) -> None: ...
    class Execute(_message.Message):
        __slots__ = ("sql", "parameters")
        SQL_FIELD_NUMBER: _ClassVar[int]
        PARAMETERS_FIELD_NUMBER: _ClassVar[int]
        sql: str
        parameters: _containers.RepeatedCompositeFieldContainer[Value]
        def __init__(self, sql: _Optional[str] = ..., parameters: _Optional[_Iterable[_Union[Value, _Mapping]]] = ...) -> None: ...
    class Prepare(_message.Message):
        __slots__ = ("sql",)
        SQL_FIELD_NUMBER: _ClassVar[int]
        sql: str
        def __init__(self, sql: _Optional[str] = ...) -> None: ...
    class BulkInsert(_message.Message):
        __slots__ = ("table", "schema", "columns", "rows", "more", "copy_text")
        TABLE_FIELD_NUMBER: _ClassVar[int]
        SCHEMA_FIELD_NUMBER: _ClassVar[int]
        COLUMNS_FIELD_NUMBER: _ClassVar[int]
        ROWS_FIELD_NUMBER: _ClassVar[int]
        MORE_FIELD_NUMBER: _ClassVar[int]
        COPY_TEXT_FIELD_NUMBER: _ClassVar[int]
        table: str
        schema: str
        columns: _containers.RepeatedScalarFieldContainer[str]
        rows: _containers.RepeatedCompositeFieldContainer[Row]
        more: bool
        copy_text: bytes
        def __init__(self, table: _Optional[str] = ..., schema: _Optional[str] = ..., columns: _Optional[_Iterable[str]] = ..., rows: _Optional[_Iterable[_Union[Row, _Mapping]]] = ..., more: _Optional[bool] = ..., copy_text: _Optional[bytes] = ...) -> None: ...
    OPEN_FIELD_NUMBER: _ClassVar[int]
    EXECUTE_FIELD_NUMBER: _ClassVar[int]
    PREPARE_FIELD_NUMBER: _ClassVar[int]
    BULK_INSERT_FIELD_NUMBER: _ClassVar[int]
    open: SessionRequest.Open
    execute: SessionRequest.Execute
    prepare: SessionRequest.Prepare
    bulk_insert: SessionRequest.BulkInsert
    def __init__(self, open: _Optional[_Union[SessionRequest.Open, _Mapping]] = ..., execute: _Optional[_Union[SessionRequest.Execute, _Mapping]] = ..., prepare: _Optional[_Union[SessionRequest.Prepare, _Mapping]] = ..., bulk_insert: _Optional[_Union[SessionRequest.BulkInsert, _Mapping]] = ...) -> None: ...

class SessionResponse(_message.Message):
    __slots__ = ("rows", "done", "error", "status", "has_session_state")
    class Rows(_message.Message):
        __slots__ = ("columns", "rows")
        COLUMNS_FIELD_NUMBER: _ClassVar[int]
        ROWS_FIELD_NUMBER: _ClassVar[int]
        columns: _containers.RepeatedCompositeFieldContainer[Column]
        rows: _containers.RepeatedCompositeFieldContainer[Row]
        def __init__(self, columns: _Optional[_Iterable[_Union[Column, _Mapping]]] = ..., rows: _Optional[_Iterable[_Union[Row, _Mapping]]] = ...) -> None: ...
    class Done(_message.Message):
        __slots__ = ("columns", "rows", "command", "row_count", "parameter_type_oids", "notices")
        COLUMNS_FIELD_NUMBER: _ClassVar[int]
        ROWS_FIELD_NUMBER: _ClassVar[int]
        COMMAND_FIELD_NUMBER: _ClassVar[int]
        ROW_COUNT_FIELD_NUMBER: _ClassVar[int]
        PARAMETER_TYPE_OIDS_FIELD_NUMBER: _ClassVar[int]
        NOTICES_FIELD_NUMBER: _ClassVar[int]
        columns: _containers.RepeatedCompositeFieldContainer[Column]
        rows: _containers.RepeatedCompositeFieldContainer[Row]
        command: str
        row_count: int
        parameter_type_oids: _containers.RepeatedScalarFieldContainer[int]
        notices: _containers.RepeatedScalarFieldContainer[str]
        def __init__(self, columns: _Optional[_Iterable[_Union[Column, _Mapping]]] = ..., rows: _Optional[_Iterable[_Union[Row, _Mapping]]] = ..., command: _Optional[str] = ..., row_count: _Optional[int] = ..., parameter_type_oids: _Optional[_Iterable[int]] = ..., notices: _Optional[_Iterable[str]] = ...) -> None: ...
    ROWS_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    HAS_SESSION_STATE_FIELD_NUMBER: _ClassVar[int]
    rows: SessionResponse.Rows
    done: SessionResponse.Done
    error: _error_pb2.Error
    status: TransactionStatus
    has_session_state: bool
    def __init__(self, rows: _Optional[_Union[SessionResponse.Rows, _Mapping]] = ..., done: _Optional[_Union[SessionResponse.Done, _Mapping]] = ..., error: _Optional[_Union[_error_pb2.Error, _Mapping]] = ..., status: _Optional[_Union[TransactionStatus, str]] = ..., has_session_state: _Optional[bool] = ...) -> None: ...
