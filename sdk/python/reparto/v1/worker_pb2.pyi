from reparto.v1 import payload_pb2 as _payload_pb2
from reparto.v1 import task_pb2 as _task_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Ack(_message.Message):
    __slots__ = ["acknowledges_results", "claim_window_ms", "features", "heartbeat_interval_ms", "journals", "limits", "reconnect_window_ms", "server_id", "session_id", "worker_id"]
    ACKNOWLEDGES_RESULTS_FIELD_NUMBER: _ClassVar[int]
    CLAIM_WINDOW_MS_FIELD_NUMBER: _ClassVar[int]
    FEATURES_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    JOURNALS_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    RECONNECT_WINDOW_MS_FIELD_NUMBER: _ClassVar[int]
    SERVER_ID_FIELD_NUMBER: _ClassVar[int]
    SESSION_ID_FIELD_NUMBER: _ClassVar[int]
    WORKER_ID_FIELD_NUMBER: _ClassVar[int]
    acknowledges_results: bool
    claim_window_ms: int
    features: _containers.RepeatedScalarFieldContainer[str]
    heartbeat_interval_ms: int
    journals: bool
    limits: WorkerLimits
    reconnect_window_ms: int
    server_id: str
    session_id: str
    worker_id: str
    def __init__(self, worker_id: _Optional[str] = ..., session_id: _Optional[str] = ..., heartbeat_interval_ms: _Optional[int] = ..., limits: _Optional[_Union[WorkerLimits, _Mapping]] = ..., server_id: _Optional[str] = ..., acknowledges_results: bool = ..., reconnect_window_ms: _Optional[int] = ..., claim_window_ms: _Optional[int] = ..., journals: bool = ..., features: _Optional[_Iterable[str]] = ...) -> None: ...

class AssignTask(_message.Message):
    __slots__ = ["attempt", "attempt_remaining_ms", "counted_attempt", "enqueue_time_us", "function", "inputs", "journal", "journal_outdated", "key", "key_seed", "last_attempt", "metadata", "next_page", "owner", "payload", "payload_download", "priority", "repeat_failed", "repeat_steps", "signals", "steps", "takes_output", "takes_saves", "task_id", "time_remaining_ms", "token", "upload_result", "upload_result_above_bytes"]
    class MetadataEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_REMAINING_MS_FIELD_NUMBER: _ClassVar[int]
    COUNTED_ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    ENQUEUE_TIME_US_FIELD_NUMBER: _ClassVar[int]
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    INPUTS_FIELD_NUMBER: _ClassVar[int]
    JOURNAL_FIELD_NUMBER: _ClassVar[int]
    JOURNAL_OUTDATED_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    KEY_SEED_FIELD_NUMBER: _ClassVar[int]
    LAST_ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_DOWNLOAD_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    REPEAT_FAILED_FIELD_NUMBER: _ClassVar[int]
    REPEAT_STEPS_FIELD_NUMBER: _ClassVar[int]
    SIGNALS_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    TAKES_OUTPUT_FIELD_NUMBER: _ClassVar[int]
    TAKES_SAVES_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    TIME_REMAINING_MS_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    UPLOAD_RESULT_ABOVE_BYTES_FIELD_NUMBER: _ClassVar[int]
    UPLOAD_RESULT_FIELD_NUMBER: _ClassVar[int]
    attempt: int
    attempt_remaining_ms: int
    counted_attempt: int
    enqueue_time_us: int
    function: str
    inputs: _containers.RepeatedCompositeFieldContainer[_task_pb2.Input]
    journal: _containers.RepeatedScalarFieldContainer[bytes]
    journal_outdated: bool
    key: str
    key_seed: bytes
    last_attempt: bool
    metadata: _containers.ScalarMap[str, str]
    next_page: bytes
    owner: str
    payload: bytes
    payload_download: _payload_pb2.Download
    priority: int
    repeat_failed: bool
    repeat_steps: _containers.RepeatedScalarFieldContainer[str]
    signals: _containers.RepeatedCompositeFieldContainer[Signal]
    steps: _containers.RepeatedCompositeFieldContainer[Step]
    takes_output: bool
    takes_saves: bool
    task_id: str
    time_remaining_ms: int
    token: int
    upload_result: bool
    upload_result_above_bytes: int
    def __init__(self, task_id: _Optional[str] = ..., attempt: _Optional[int] = ..., token: _Optional[int] = ..., function: _Optional[str] = ..., payload: _Optional[bytes] = ..., metadata: _Optional[_Mapping[str, str]] = ..., time_remaining_ms: _Optional[int] = ..., attempt_remaining_ms: _Optional[int] = ..., payload_download: _Optional[_Union[_payload_pb2.Download, _Mapping]] = ..., upload_result: bool = ..., upload_result_above_bytes: _Optional[int] = ..., inputs: _Optional[_Iterable[_Union[_task_pb2.Input, _Mapping]]] = ..., steps: _Optional[_Iterable[_Union[Step, _Mapping]]] = ..., takes_output: bool = ..., key: _Optional[str] = ..., priority: _Optional[int] = ..., last_attempt: bool = ..., counted_attempt: _Optional[int] = ..., takes_saves: bool = ..., journal: _Optional[_Iterable[bytes]] = ..., journal_outdated: bool = ..., signals: _Optional[_Iterable[_Union[Signal, _Mapping]]] = ..., next_page: _Optional[bytes] = ..., repeat_failed: bool = ..., repeat_steps: _Optional[_Iterable[str]] = ..., key_seed: _Optional[bytes] = ..., owner: _Optional[str] = ..., enqueue_time_us: _Optional[int] = ...) -> None: ...

class BeginAgain(_message.Message):
    __slots__ = ["payload", "payload_mark", "undelivered"]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_MARK_FIELD_NUMBER: _ClassVar[int]
    UNDELIVERED_FIELD_NUMBER: _ClassVar[int]
    payload: bytes
    payload_mark: str
    undelivered: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, payload: _Optional[bytes] = ..., undelivered: _Optional[_Iterable[str]] = ..., payload_mark: _Optional[str] = ...) -> None: ...

class CancelTask(_message.Message):
    __slots__ = ["elsewhere", "reason", "task_id", "token"]
    ELSEWHERE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    elsewhere: bool
    reason: str
    task_id: str
    token: int
    def __init__(self, task_id: _Optional[str] = ..., token: _Optional[int] = ..., reason: _Optional[str] = ..., elsewhere: bool = ...) -> None: ...

class Child(_message.Message):
    __slots__ = ["detach", "name", "omit_result", "on_abort", "task"]
    DETACH_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    OMIT_RESULT_FIELD_NUMBER: _ClassVar[int]
    ON_ABORT_FIELD_NUMBER: _ClassVar[int]
    TASK_FIELD_NUMBER: _ClassVar[int]
    detach: bool
    name: str
    omit_result: bool
    on_abort: bool
    task: _task_pb2.EnqueueTask
    def __init__(self, name: _Optional[str] = ..., task: _Optional[_Union[_task_pb2.EnqueueTask, _Mapping]] = ..., detach: bool = ..., omit_result: bool = ..., on_abort: bool = ...) -> None: ...

class Drain(_message.Message):
    __slots__ = ["leave", "reconnect_after_ms"]
    LEAVE_FIELD_NUMBER: _ClassVar[int]
    RECONNECT_AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    leave: bool
    reconnect_after_ms: int
    def __init__(self, reconnect_after_ms: _Optional[int] = ..., leave: bool = ...) -> None: ...

class Heartbeat(_message.Message):
    __slots__ = ["probe"]
    PROBE_FIELD_NUMBER: _ClassVar[int]
    probe: int
    def __init__(self, probe: _Optional[int] = ...) -> None: ...

class Output(_message.Message):
    __slots__ = ["items", "token"]
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    items: _containers.RepeatedCompositeFieldContainer[_task_pb2.OutputItem]
    token: int
    def __init__(self, token: _Optional[int] = ..., items: _Optional[_Iterable[_Union[_task_pb2.OutputItem, _Mapping]]] = ...) -> None: ...

class OutputAck(_message.Message):
    __slots__ = ["number", "token"]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    number: int
    token: int
    def __init__(self, token: _Optional[int] = ..., number: _Optional[int] = ...) -> None: ...

class Pause(_message.Message):
    __slots__ = ["paused"]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    paused: bool
    def __init__(self, paused: bool = ...) -> None: ...

class Progress(_message.Message):
    __slots__ = ["message", "percent", "token"]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    PERCENT_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    message: str
    percent: float
    token: int
    def __init__(self, token: _Optional[int] = ..., percent: _Optional[float] = ..., message: _Optional[str] = ...) -> None: ...

class Receive(_message.Message):
    __slots__ = ["close_inbox", "name", "or_none", "signal", "signals", "timeout"]
    CLOSE_INBOX_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    OR_NONE_FIELD_NUMBER: _ClassVar[int]
    SIGNALS_FIELD_NUMBER: _ClassVar[int]
    SIGNAL_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_FIELD_NUMBER: _ClassVar[int]
    close_inbox: bool
    name: str
    or_none: bool
    signal: str
    signals: _containers.RepeatedScalarFieldContainer[str]
    timeout: str
    def __init__(self, name: _Optional[str] = ..., signal: _Optional[str] = ..., or_none: bool = ..., close_inbox: bool = ..., signals: _Optional[_Iterable[str]] = ..., timeout: _Optional[str] = ...) -> None: ...

class Register(_message.Message):
    __slots__ = ["attempt", "blobs", "build", "descriptors", "exclusive_functions", "forwards", "functions", "heartbeats", "labels", "large_messages", "max_blob_bytes", "max_payload_bytes", "no_prefetch", "notes", "pages", "relays", "repeatable_functions", "repeats", "run_id", "running", "saves", "slots", "stops_elsewhere", "text", "worker_id"]
    class LabelsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    BLOBS_FIELD_NUMBER: _ClassVar[int]
    BUILD_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTORS_FIELD_NUMBER: _ClassVar[int]
    EXCLUSIVE_FUNCTIONS_FIELD_NUMBER: _ClassVar[int]
    FORWARDS_FIELD_NUMBER: _ClassVar[int]
    FUNCTIONS_FIELD_NUMBER: _ClassVar[int]
    HEARTBEATS_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    LARGE_MESSAGES_FIELD_NUMBER: _ClassVar[int]
    MAX_BLOB_BYTES_FIELD_NUMBER: _ClassVar[int]
    MAX_PAYLOAD_BYTES_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    NO_PREFETCH_FIELD_NUMBER: _ClassVar[int]
    PAGES_FIELD_NUMBER: _ClassVar[int]
    RELAYS_FIELD_NUMBER: _ClassVar[int]
    REPEATABLE_FUNCTIONS_FIELD_NUMBER: _ClassVar[int]
    REPEATS_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    RUN_ID_FIELD_NUMBER: _ClassVar[int]
    SAVES_FIELD_NUMBER: _ClassVar[int]
    SLOTS_FIELD_NUMBER: _ClassVar[int]
    STOPS_ELSEWHERE_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    WORKER_ID_FIELD_NUMBER: _ClassVar[int]
    attempt: int
    blobs: bool
    build: str
    descriptors: bytes
    exclusive_functions: _containers.RepeatedScalarFieldContainer[str]
    forwards: bool
    functions: _containers.RepeatedScalarFieldContainer[str]
    heartbeats: bool
    labels: _containers.ScalarMap[str, str]
    large_messages: bool
    max_blob_bytes: int
    max_payload_bytes: int
    no_prefetch: bool
    notes: bool
    pages: bool
    relays: bool
    repeatable_functions: _containers.RepeatedScalarFieldContainer[str]
    repeats: bool
    run_id: str
    running: _containers.RepeatedCompositeFieldContainer[RunningTask]
    saves: bool
    slots: int
    stops_elsewhere: bool
    text: bool
    worker_id: str
    def __init__(self, worker_id: _Optional[str] = ..., functions: _Optional[_Iterable[str]] = ..., slots: _Optional[int] = ..., labels: _Optional[_Mapping[str, str]] = ..., build: _Optional[str] = ..., running: _Optional[_Iterable[_Union[RunningTask, _Mapping]]] = ..., max_payload_bytes: _Optional[int] = ..., text: bool = ..., blobs: bool = ..., max_blob_bytes: _Optional[int] = ..., descriptors: _Optional[bytes] = ..., repeatable_functions: _Optional[_Iterable[str]] = ..., run_id: _Optional[str] = ..., attempt: _Optional[int] = ..., notes: bool = ..., saves: bool = ..., stops_elsewhere: bool = ..., pages: bool = ..., repeats: bool = ..., no_prefetch: bool = ..., forwards: bool = ..., exclusive_functions: _Optional[_Iterable[str]] = ..., heartbeats: bool = ..., relays: bool = ..., large_messages: bool = ...) -> None: ...

class Relayed(_message.Message):
    __slots__ = ["data", "kind", "token"]
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = []
    DATA_FIELD_NUMBER: _ClassVar[int]
    KIND_CLOSED: Relayed.Kind
    KIND_CREDIT: Relayed.Kind
    KIND_DATA: Relayed.Kind
    KIND_END: Relayed.Kind
    KIND_FIELD_NUMBER: _ClassVar[int]
    KIND_HEAD: Relayed.Kind
    KIND_OPENED: Relayed.Kind
    KIND_PART: Relayed.Kind
    KIND_UNSPECIFIED: Relayed.Kind
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    kind: Relayed.Kind
    token: int
    def __init__(self, token: _Optional[int] = ..., kind: _Optional[_Union[Relayed.Kind, str]] = ..., data: _Optional[bytes] = ...) -> None: ...

class RunningStep(_message.Message):
    __slots__ = ["last_error", "name", "token", "try_number"]
    LAST_ERROR_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    TRY_NUMBER_FIELD_NUMBER: _ClassVar[int]
    last_error: str
    name: str
    token: int
    try_number: int
    def __init__(self, token: _Optional[int] = ..., name: _Optional[str] = ..., try_number: _Optional[int] = ..., last_error: _Optional[str] = ...) -> None: ...

class RunningTask(_message.Message):
    __slots__ = ["attempt", "finished", "task_id", "token"]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    FINISHED_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    attempt: int
    finished: bool
    task_id: str
    token: int
    def __init__(self, task_id: _Optional[str] = ..., attempt: _Optional[int] = ..., token: _Optional[int] = ..., finished: bool = ...) -> None: ...

class Save(_message.Message):
    __slots__ = ["begin_again", "children", "failed_steps", "handles_children", "journal", "number", "page", "poll", "receive", "steps", "token", "traceparent", "wait", "wait_has_timeout"]
    BEGIN_AGAIN_FIELD_NUMBER: _ClassVar[int]
    CHILDREN_FIELD_NUMBER: _ClassVar[int]
    FAILED_STEPS_FIELD_NUMBER: _ClassVar[int]
    HANDLES_CHILDREN_FIELD_NUMBER: _ClassVar[int]
    JOURNAL_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    PAGE_FIELD_NUMBER: _ClassVar[int]
    POLL_FIELD_NUMBER: _ClassVar[int]
    RECEIVE_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    TRACEPARENT_FIELD_NUMBER: _ClassVar[int]
    WAIT_FIELD_NUMBER: _ClassVar[int]
    WAIT_HAS_TIMEOUT_FIELD_NUMBER: _ClassVar[int]
    begin_again: BeginAgain
    children: _containers.RepeatedCompositeFieldContainer[Child]
    failed_steps: _containers.RepeatedCompositeFieldContainer[StepFailure]
    handles_children: bool
    journal: bytes
    number: int
    page: bytes
    poll: _containers.RepeatedCompositeFieldContainer[Suspend]
    receive: Receive
    steps: _containers.RepeatedCompositeFieldContainer[Step]
    token: int
    traceparent: str
    wait: Suspend
    wait_has_timeout: bool
    def __init__(self, token: _Optional[int] = ..., number: _Optional[int] = ..., steps: _Optional[_Iterable[_Union[Step, _Mapping]]] = ..., children: _Optional[_Iterable[_Union[Child, _Mapping]]] = ..., wait: _Optional[_Union[Suspend, _Mapping]] = ..., journal: _Optional[bytes] = ..., receive: _Optional[_Union[Receive, _Mapping]] = ..., page: _Optional[bytes] = ..., traceparent: _Optional[str] = ..., failed_steps: _Optional[_Iterable[_Union[StepFailure, _Mapping]]] = ..., poll: _Optional[_Iterable[_Union[Suspend, _Mapping]]] = ..., begin_again: _Optional[_Union[BeginAgain, _Mapping]] = ..., handles_children: bool = ..., wait_has_timeout: bool = ...) -> None: ...

class Saved(_message.Message):
    __slots__ = ["children", "digests", "end_us", "error", "inputs", "next_page", "number", "ready", "signals", "slot_needed", "steps", "token", "warning"]
    CHILDREN_FIELD_NUMBER: _ClassVar[int]
    DIGESTS_FIELD_NUMBER: _ClassVar[int]
    END_US_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    INPUTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    SIGNALS_FIELD_NUMBER: _ClassVar[int]
    SLOT_NEEDED_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    WARNING_FIELD_NUMBER: _ClassVar[int]
    children: _containers.RepeatedCompositeFieldContainer[_task_pb2.Enqueued]
    digests: _containers.RepeatedScalarFieldContainer[int]
    end_us: _containers.RepeatedScalarFieldContainer[int]
    error: _task_pb2.Error
    inputs: _containers.RepeatedCompositeFieldContainer[_task_pb2.Input]
    next_page: bytes
    number: int
    ready: bool
    signals: _containers.RepeatedCompositeFieldContainer[Signal]
    slot_needed: bool
    steps: _containers.RepeatedCompositeFieldContainer[Step]
    token: int
    warning: str
    def __init__(self, token: _Optional[int] = ..., number: _Optional[int] = ..., children: _Optional[_Iterable[_Union[_task_pb2.Enqueued, _Mapping]]] = ..., error: _Optional[_Union[_task_pb2.Error, _Mapping]] = ..., ready: bool = ..., inputs: _Optional[_Iterable[_Union[_task_pb2.Input, _Mapping]]] = ..., digests: _Optional[_Iterable[int]] = ..., steps: _Optional[_Iterable[_Union[Step, _Mapping]]] = ..., signals: _Optional[_Iterable[_Union[Signal, _Mapping]]] = ..., next_page: _Optional[bytes] = ..., warning: _Optional[str] = ..., end_us: _Optional[_Iterable[int]] = ..., slot_needed: bool = ...) -> None: ...

class Signal(_message.Message):
    __slots__ = ["name", "signal_id", "taken_by", "value"]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SIGNAL_ID_FIELD_NUMBER: _ClassVar[int]
    TAKEN_BY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    name: str
    signal_id: str
    taken_by: str
    value: bytes
    def __init__(self, name: _Optional[str] = ..., signal_id: _Optional[str] = ..., value: _Optional[bytes] = ..., taken_by: _Optional[str] = ...) -> None: ...

class Step(_message.Message):
    __slots__ = ["duration_ms", "end_us", "name", "received", "replace", "slept", "value"]
    DURATION_MS_FIELD_NUMBER: _ClassVar[int]
    END_US_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    RECEIVED_FIELD_NUMBER: _ClassVar[int]
    REPLACE_FIELD_NUMBER: _ClassVar[int]
    SLEPT_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    duration_ms: int
    end_us: int
    name: str
    received: bool
    replace: bool
    slept: bool
    value: bytes
    def __init__(self, name: _Optional[str] = ..., value: _Optional[bytes] = ..., replace: bool = ..., duration_ms: _Optional[int] = ..., slept: bool = ..., received: bool = ..., end_us: _Optional[int] = ...) -> None: ...

class StepFailure(_message.Message):
    __slots__ = ["error_type", "message", "name", "tries"]
    ERROR_TYPE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    TRIES_FIELD_NUMBER: _ClassVar[int]
    error_type: str
    message: str
    name: str
    tries: int
    def __init__(self, name: _Optional[str] = ..., error_type: _Optional[str] = ..., message: _Optional[str] = ..., tries: _Optional[int] = ...) -> None: ...

class Suspend(_message.Message):
    __slots__ = ["any", "children", "error_message", "error_type", "signal", "signals", "sleep_ms", "sleep_name"]
    ANY_FIELD_NUMBER: _ClassVar[int]
    CHILDREN_FIELD_NUMBER: _ClassVar[int]
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    ERROR_TYPE_FIELD_NUMBER: _ClassVar[int]
    SIGNALS_FIELD_NUMBER: _ClassVar[int]
    SIGNAL_FIELD_NUMBER: _ClassVar[int]
    SLEEP_MS_FIELD_NUMBER: _ClassVar[int]
    SLEEP_NAME_FIELD_NUMBER: _ClassVar[int]
    any: bool
    children: _containers.RepeatedScalarFieldContainer[str]
    error_message: str
    error_type: str
    signal: str
    signals: _containers.RepeatedScalarFieldContainer[str]
    sleep_ms: int
    sleep_name: str
    def __init__(self, children: _Optional[_Iterable[str]] = ..., any: bool = ..., sleep_name: _Optional[str] = ..., sleep_ms: _Optional[int] = ..., signal: _Optional[str] = ..., signals: _Optional[_Iterable[str]] = ..., error_type: _Optional[str] = ..., error_message: _Optional[str] = ...) -> None: ...

class TaskResult(_message.Message):
    __slots__ = ["attempt", "failed_steps", "failure", "journal", "output_items", "repeated_steps", "replaces_journal", "result", "result_json_string", "result_metadata", "result_ref", "steps_overlapped", "suspend", "task_id", "token"]
    class ResultMetadataEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    FAILED_STEPS_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    JOURNAL_FIELD_NUMBER: _ClassVar[int]
    OUTPUT_ITEMS_FIELD_NUMBER: _ClassVar[int]
    REPEATED_STEPS_FIELD_NUMBER: _ClassVar[int]
    REPLACES_JOURNAL_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    RESULT_JSON_STRING_FIELD_NUMBER: _ClassVar[int]
    RESULT_METADATA_FIELD_NUMBER: _ClassVar[int]
    RESULT_REF_FIELD_NUMBER: _ClassVar[int]
    STEPS_OVERLAPPED_FIELD_NUMBER: _ClassVar[int]
    SUSPEND_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    attempt: int
    failed_steps: _containers.RepeatedCompositeFieldContainer[StepFailure]
    failure: _task_pb2.Failure
    journal: bytes
    output_items: int
    repeated_steps: _containers.RepeatedScalarFieldContainer[str]
    replaces_journal: bool
    result: bytes
    result_json_string: bool
    result_metadata: _containers.ScalarMap[str, str]
    result_ref: str
    steps_overlapped: bool
    suspend: _containers.RepeatedCompositeFieldContainer[Suspend]
    task_id: str
    token: int
    def __init__(self, task_id: _Optional[str] = ..., attempt: _Optional[int] = ..., token: _Optional[int] = ..., result: _Optional[bytes] = ..., failure: _Optional[_Union[_task_pb2.Failure, _Mapping]] = ..., result_ref: _Optional[str] = ..., result_json_string: bool = ..., suspend: _Optional[_Iterable[_Union[Suspend, _Mapping]]] = ..., output_items: _Optional[int] = ..., journal: _Optional[bytes] = ..., replaces_journal: bool = ..., steps_overlapped: bool = ..., failed_steps: _Optional[_Iterable[_Union[StepFailure, _Mapping]]] = ..., repeated_steps: _Optional[_Iterable[str]] = ..., result_metadata: _Optional[_Mapping[str, str]] = ...) -> None: ...

class WorkRequest(_message.Message):
    __slots__ = ["drain", "heartbeat", "output", "pause", "progress", "register", "relayed", "running_steps", "saves", "task_results"]
    DRAIN_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    OUTPUT_FIELD_NUMBER: _ClassVar[int]
    PAUSE_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    REGISTER_FIELD_NUMBER: _ClassVar[int]
    RELAYED_FIELD_NUMBER: _ClassVar[int]
    RUNNING_STEPS_FIELD_NUMBER: _ClassVar[int]
    SAVES_FIELD_NUMBER: _ClassVar[int]
    TASK_RESULTS_FIELD_NUMBER: _ClassVar[int]
    drain: Drain
    heartbeat: Heartbeat
    output: _containers.RepeatedCompositeFieldContainer[Output]
    pause: Pause
    progress: _containers.RepeatedCompositeFieldContainer[Progress]
    register: Register
    relayed: _containers.RepeatedCompositeFieldContainer[Relayed]
    running_steps: _containers.RepeatedCompositeFieldContainer[RunningStep]
    saves: _containers.RepeatedCompositeFieldContainer[Save]
    task_results: _containers.RepeatedCompositeFieldContainer[TaskResult]
    def __init__(self, register: _Optional[_Union[Register, _Mapping]] = ..., task_results: _Optional[_Iterable[_Union[TaskResult, _Mapping]]] = ..., progress: _Optional[_Iterable[_Union[Progress, _Mapping]]] = ..., heartbeat: _Optional[_Union[Heartbeat, _Mapping]] = ..., drain: _Optional[_Union[Drain, _Mapping]] = ..., saves: _Optional[_Iterable[_Union[Save, _Mapping]]] = ..., output: _Optional[_Iterable[_Union[Output, _Mapping]]] = ..., running_steps: _Optional[_Iterable[_Union[RunningStep, _Mapping]]] = ..., pause: _Optional[_Union[Pause, _Mapping]] = ..., relayed: _Optional[_Iterable[_Union[Relayed, _Mapping]]] = ...) -> None: ...

class WorkResponse(_message.Message):
    __slots__ = ["ack", "acked_tokens", "assign_tasks", "cancel_tasks", "drain", "heartbeat", "output_acks", "relayed", "saved"]
    ACKED_TOKENS_FIELD_NUMBER: _ClassVar[int]
    ACK_FIELD_NUMBER: _ClassVar[int]
    ASSIGN_TASKS_FIELD_NUMBER: _ClassVar[int]
    CANCEL_TASKS_FIELD_NUMBER: _ClassVar[int]
    DRAIN_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    OUTPUT_ACKS_FIELD_NUMBER: _ClassVar[int]
    RELAYED_FIELD_NUMBER: _ClassVar[int]
    SAVED_FIELD_NUMBER: _ClassVar[int]
    ack: Ack
    acked_tokens: _containers.RepeatedScalarFieldContainer[int]
    assign_tasks: _containers.RepeatedCompositeFieldContainer[AssignTask]
    cancel_tasks: _containers.RepeatedCompositeFieldContainer[CancelTask]
    drain: Drain
    heartbeat: Heartbeat
    output_acks: _containers.RepeatedCompositeFieldContainer[OutputAck]
    relayed: _containers.RepeatedCompositeFieldContainer[Relayed]
    saved: _containers.RepeatedCompositeFieldContainer[Saved]
    def __init__(self, ack: _Optional[_Union[Ack, _Mapping]] = ..., assign_tasks: _Optional[_Iterable[_Union[AssignTask, _Mapping]]] = ..., cancel_tasks: _Optional[_Iterable[_Union[CancelTask, _Mapping]]] = ..., heartbeat: _Optional[_Union[Heartbeat, _Mapping]] = ..., drain: _Optional[_Union[Drain, _Mapping]] = ..., acked_tokens: _Optional[_Iterable[int]] = ..., saved: _Optional[_Iterable[_Union[Saved, _Mapping]]] = ..., output_acks: _Optional[_Iterable[_Union[OutputAck, _Mapping]]] = ..., relayed: _Optional[_Iterable[_Union[Relayed, _Mapping]]] = ...) -> None: ...

class WorkerLimits(_message.Message):
    __slots__ = ["max_frame_tasks", "max_message_bytes", "max_payload_bytes", "min_blob_bytes"]
    MAX_FRAME_TASKS_FIELD_NUMBER: _ClassVar[int]
    MAX_MESSAGE_BYTES_FIELD_NUMBER: _ClassVar[int]
    MAX_PAYLOAD_BYTES_FIELD_NUMBER: _ClassVar[int]
    MIN_BLOB_BYTES_FIELD_NUMBER: _ClassVar[int]
    max_frame_tasks: int
    max_message_bytes: int
    max_payload_bytes: int
    min_blob_bytes: int
    def __init__(self, max_payload_bytes: _Optional[int] = ..., max_message_bytes: _Optional[int] = ..., max_frame_tasks: _Optional[int] = ..., min_blob_bytes: _Optional[int] = ...) -> None: ...
