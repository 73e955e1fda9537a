from google.protobuf import duration_pb2 as _duration_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Coverage(_message.Message):
    __slots__ = ["cut_off", "node", "outdated_nodes", "silent_nodes"]
    CUT_OFF_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    OUTDATED_NODES_FIELD_NUMBER: _ClassVar[int]
    SILENT_NODES_FIELD_NUMBER: _ClassVar[int]
    cut_off: bool
    node: str
    outdated_nodes: _containers.RepeatedScalarFieldContainer[str]
    silent_nodes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, node: _Optional[str] = ..., silent_nodes: _Optional[_Iterable[str]] = ..., outdated_nodes: _Optional[_Iterable[str]] = ..., cut_off: bool = ...) -> None: ...

class Function(_message.Message):
    __slots__ = ["cancelled", "expired", "failed", "finished_per_second", "free_slots", "limited", "name", "oldest_age", "paused", "queued", "retried", "running", "scheduled", "submitted", "submitted_per_second", "succeeded", "workers"]
    CANCELLED_FIELD_NUMBER: _ClassVar[int]
    EXPIRED_FIELD_NUMBER: _ClassVar[int]
    FAILED_FIELD_NUMBER: _ClassVar[int]
    FINISHED_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    FREE_SLOTS_FIELD_NUMBER: _ClassVar[int]
    LIMITED_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    OLDEST_AGE_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    QUEUED_FIELD_NUMBER: _ClassVar[int]
    RETRIED_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    SCHEDULED_FIELD_NUMBER: _ClassVar[int]
    SUBMITTED_FIELD_NUMBER: _ClassVar[int]
    SUBMITTED_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    SUCCEEDED_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    cancelled: int
    expired: int
    failed: int
    finished_per_second: float
    free_slots: int
    limited: int
    name: str
    oldest_age: _duration_pb2.Duration
    paused: bool
    queued: int
    retried: int
    running: int
    scheduled: int
    submitted: int
    submitted_per_second: float
    succeeded: int
    workers: int
    def __init__(self, name: _Optional[str] = ..., workers: _Optional[int] = ..., free_slots: _Optional[int] = ..., queued: _Optional[int] = ..., running: _Optional[int] = ..., scheduled: _Optional[int] = ..., oldest_age: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., submitted_per_second: _Optional[float] = ..., finished_per_second: _Optional[float] = ..., submitted: _Optional[int] = ..., succeeded: _Optional[int] = ..., failed: _Optional[int] = ..., cancelled: _Optional[int] = ..., expired: _Optional[int] = ..., retried: _Optional[int] = ..., paused: bool = ..., limited: _Optional[int] = ...) -> None: ...

class ListFunctionsRequest(_message.Message):
    __slots__ = ["cluster", "page_size", "page_token"]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    cluster: bool
    page_size: int
    page_token: str
    def __init__(self, page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., cluster: bool = ...) -> None: ...

class ListFunctionsResponse(_message.Message):
    __slots__ = ["coverage", "functions", "next_page_token"]
    COVERAGE_FIELD_NUMBER: _ClassVar[int]
    FUNCTIONS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    coverage: Coverage
    functions: _containers.RepeatedCompositeFieldContainer[Function]
    next_page_token: str
    def __init__(self, functions: _Optional[_Iterable[_Union[Function, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., coverage: _Optional[_Union[Coverage, _Mapping]] = ...) -> None: ...

class ListWorkersRequest(_message.Message):
    __slots__ = ["cluster", "function", "page_size", "page_token"]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    cluster: bool
    function: str
    page_size: int
    page_token: str
    def __init__(self, function: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., cluster: bool = ...) -> None: ...

class ListWorkersResponse(_message.Message):
    __slots__ = ["coverage", "next_page_token", "workers"]
    COVERAGE_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    coverage: Coverage
    next_page_token: str
    workers: _containers.RepeatedCompositeFieldContainer[Worker]
    def __init__(self, workers: _Optional[_Iterable[_Union[Worker, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., coverage: _Optional[_Union[Coverage, _Mapping]] = ...) -> None: ...

class PauseFunctionRequest(_message.Message):
    __slots__ = ["function"]
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    function: str
    def __init__(self, function: _Optional[str] = ...) -> None: ...

class PauseFunctionResponse(_message.Message):
    __slots__ = ["was_paused"]
    WAS_PAUSED_FIELD_NUMBER: _ClassVar[int]
    was_paused: bool
    def __init__(self, was_paused: bool = ...) -> None: ...

class ResumeFunctionRequest(_message.Message):
    __slots__ = ["function"]
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    function: str
    def __init__(self, function: _Optional[str] = ...) -> None: ...

class ResumeFunctionResponse(_message.Message):
    __slots__ = ["was_paused"]
    WAS_PAUSED_FIELD_NUMBER: _ClassVar[int]
    was_paused: bool
    def __init__(self, was_paused: bool = ...) -> None: ...

class Running(_message.Message):
    __slots__ = ["attempt", "function", "running_for", "task_id"]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FOR_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    attempt: int
    function: str
    running_for: _duration_pb2.Duration
    task_id: str
    def __init__(self, task_id: _Optional[str] = ..., function: _Optional[str] = ..., attempt: _Optional[int] = ..., running_for: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class Worker(_message.Message):
    __slots__ = ["address", "build", "connected_for", "draining", "failing_functions", "free_slots", "functions", "held_slots", "labels", "last_heard_ago", "node", "paused", "running", "slots", "stuck_slots", "tasks_done", "tasks_failed", "worker_id"]
    class LabelsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    BUILD_FIELD_NUMBER: _ClassVar[int]
    CONNECTED_FOR_FIELD_NUMBER: _ClassVar[int]
    DRAINING_FIELD_NUMBER: _ClassVar[int]
    FAILING_FUNCTIONS_FIELD_NUMBER: _ClassVar[int]
    FREE_SLOTS_FIELD_NUMBER: _ClassVar[int]
    FUNCTIONS_FIELD_NUMBER: _ClassVar[int]
    HELD_SLOTS_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    LAST_HEARD_AGO_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    SLOTS_FIELD_NUMBER: _ClassVar[int]
    STUCK_SLOTS_FIELD_NUMBER: _ClassVar[int]
    TASKS_DONE_FIELD_NUMBER: _ClassVar[int]
    TASKS_FAILED_FIELD_NUMBER: _ClassVar[int]
    WORKER_ID_FIELD_NUMBER: _ClassVar[int]
    address: str
    build: str
    connected_for: _duration_pb2.Duration
    draining: bool
    failing_functions: _containers.RepeatedScalarFieldContainer[str]
    free_slots: int
    functions: _containers.RepeatedScalarFieldContainer[str]
    held_slots: int
    labels: _containers.ScalarMap[str, str]
    last_heard_ago: _duration_pb2.Duration
    node: str
    paused: bool
    running: _containers.RepeatedCompositeFieldContainer[Running]
    slots: int
    stuck_slots: int
    tasks_done: int
    tasks_failed: int
    worker_id: str
    def __init__(self, worker_id: _Optional[str] = ..., address: _Optional[str] = ..., functions: _Optional[_Iterable[str]] = ..., slots: _Optional[int] = ..., free_slots: _Optional[int] = ..., labels: _Optional[_Mapping[str, str]] = ..., build: _Optional[str] = ..., draining: bool = ..., connected_for: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., last_heard_ago: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., tasks_done: _Optional[int] = ..., running: _Optional[_Iterable[_Union[Running, _Mapping]]] = ..., stuck_slots: _Optional[int] = ..., tasks_failed: _Optional[int] = ..., failing_functions: _Optional[_Iterable[str]] = ..., held_slots: _Optional[int] = ..., node: _Optional[str] = ..., paused: bool = ...) -> None: ...
