from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Columns(_message.Message):
    __slots__ = ["attempt", "error", "failure", "metadata", "needs_plain_call", "numbers", "result_json_string", "results", "status", "task_id", "worker_id"]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    NEEDS_PLAIN_CALL_FIELD_NUMBER: _ClassVar[int]
    NUMBERS_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    RESULT_JSON_STRING_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    WORKER_ID_FIELD_NUMBER: _ClassVar[int]
    attempt: int
    error: bytes
    failure: bytes
    metadata: bytes
    needs_plain_call: bool
    numbers: _containers.RepeatedScalarFieldContainer[int]
    result_json_string: bool
    results: _containers.RepeatedScalarFieldContainer[bytes]
    status: bytes
    task_id: bytes
    worker_id: bytes
    def __init__(self, numbers: _Optional[_Iterable[int]] = ..., results: _Optional[_Iterable[bytes]] = ..., failure: _Optional[bytes] = ..., error: _Optional[bytes] = ..., result_json_string: bool = ..., status: _Optional[bytes] = ..., metadata: _Optional[bytes] = ..., needs_plain_call: bool = ..., task_id: _Optional[bytes] = ..., attempt: _Optional[int] = ..., worker_id: _Optional[bytes] = ...) -> None: ...

class Outcomes(_message.Message):
    __slots__ = ["columns"]
    COLUMNS_FIELD_NUMBER: _ClassVar[int]
    columns: Columns
    def __init__(self, columns: _Optional[_Union[Columns, _Mapping]] = ...) -> None: ...
