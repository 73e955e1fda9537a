from google.protobuf import duration_pb2 as _duration_pb2
from google.protobuf import timestamp_pb2 as _timestamp_pb2
from reparto.v1 import payload_pb2 as _payload_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
NO_RETRY_ATTEMPTS_USED: NoRetry
NO_RETRY_NOT_REQUESTED: NoRetry
NO_RETRY_TIME_TO_LIVE: NoRetry
NO_RETRY_UNSPECIFIED: NoRetry
NO_RETRY_WORKERS_LOST: NoRetry
OUTPUT_KIND_DATA: OutputKind
OUTPUT_KIND_LOG: OutputKind
OUTPUT_KIND_PROGRESS: OutputKind
OUTPUT_KIND_UNSPECIFIED: OutputKind
STEP_KIND_CHECKPOINT: StepKind
STEP_KIND_CLOSE_INBOX: StepKind
STEP_KIND_RECEIVE: StepKind
STEP_KIND_SLEEP: StepKind
STEP_KIND_STEP: StepKind
STEP_KIND_UNSPECIFIED: StepKind
TASK_ORDER_ENQUEUED: TaskOrder
TASK_ORDER_FINISHED: TaskOrder
TASK_ORDER_ID: TaskOrder
TASK_ORDER_UNSPECIFIED: TaskOrder
TASK_STATE_CANCELLED: TaskState
TASK_STATE_EXPIRED: TaskState
TASK_STATE_FAILED: TaskState
TASK_STATE_QUEUED: TaskState
TASK_STATE_RUNNING: TaskState
TASK_STATE_SCHEDULED: TaskState
TASK_STATE_SUCCEEDED: TaskState
TASK_STATE_UNSPECIFIED: TaskState
TASK_VIEW_BASIC: TaskView
TASK_VIEW_FULL: TaskView
TASK_VIEW_UNSPECIFIED: TaskView

class After(_message.Message):
    __slots__ = ["always", "omit_results", "pipe", "task_ids"]
    ALWAYS_FIELD_NUMBER: _ClassVar[int]
    OMIT_RESULTS_FIELD_NUMBER: _ClassVar[int]
    PIPE_FIELD_NUMBER: _ClassVar[int]
    TASK_IDS_FIELD_NUMBER: _ClassVar[int]
    always: bool
    omit_results: bool
    pipe: bool
    task_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, task_ids: _Optional[_Iterable[str]] = ..., always: bool = ..., pipe: bool = ..., omit_results: bool = ...) -> None: ...

class AnswerTaskRequest(_message.Message):
    __slots__ = ["failure", "result", "result_json_string", "task_id", "text"]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    RESULT_JSON_STRING_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    failure: Failure
    result: bytes
    result_json_string: bool
    task_id: str
    text: str
    def __init__(self, task_id: _Optional[str] = ..., result: _Optional[bytes] = ..., text: _Optional[str] = ..., failure: _Optional[_Union[Failure, _Mapping]] = ..., result_json_string: bool = ...) -> None: ...

class AnswerTaskResponse(_message.Message):
    __slots__ = ["task"]
    TASK_FIELD_NUMBER: _ClassVar[int]
    task: Task
    def __init__(self, task: _Optional[_Union[Task, _Mapping]] = ...) -> None: ...

class Attempt(_message.Message):
    __slots__ = ["answered_by", "attempt", "end_time", "failure", "start_time", "worker_id"]
    ANSWERED_BY_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    END_TIME_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    START_TIME_FIELD_NUMBER: _ClassVar[int]
    WORKER_ID_FIELD_NUMBER: _ClassVar[int]
    answered_by: str
    attempt: int
    end_time: _timestamp_pb2.Timestamp
    failure: Failure
    start_time: _timestamp_pb2.Timestamp
    worker_id: str
    def __init__(self, attempt: _Optional[int] = ..., worker_id: _Optional[str] = ..., start_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., end_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., failure: _Optional[_Union[Failure, _Mapping]] = ..., answered_by: _Optional[str] = ...) -> None: ...

class Backoff(_message.Message):
    __slots__ = ["initial", "jitter", "maximum", "multiplier"]
    INITIAL_FIELD_NUMBER: _ClassVar[int]
    JITTER_FIELD_NUMBER: _ClassVar[int]
    MAXIMUM_FIELD_NUMBER: _ClassVar[int]
    MULTIPLIER_FIELD_NUMBER: _ClassVar[int]
    initial: _duration_pb2.Duration
    jitter: float
    maximum: _duration_pb2.Duration
    multiplier: float
    def __init__(self, initial: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., multiplier: _Optional[float] = ..., maximum: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., jitter: _Optional[float] = ...) -> None: ...

class Callback(_message.Message):
    __slots__ = ["function", "metadata"]
    class MetadataEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    function: str
    metadata: _containers.ScalarMap[str, str]
    def __init__(self, function: _Optional[str] = ..., metadata: _Optional[_Mapping[str, str]] = ...) -> None: ...

class CancelTaskRequest(_message.Message):
    __slots__ = ["task_id"]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    task_id: str
    def __init__(self, task_id: _Optional[str] = ...) -> None: ...

class CancelTaskResponse(_message.Message):
    __slots__ = ["task"]
    TASK_FIELD_NUMBER: _ClassVar[int]
    task: Task
    def __init__(self, task: _Optional[_Union[Task, _Mapping]] = ...) -> None: ...

class CancelTasksRequest(_message.Message):
    __slots__ = ["dry_run", "filter", "page_token"]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    filter: TaskFilter
    page_token: str
    def __init__(self, filter: _Optional[_Union[TaskFilter, _Mapping]] = ..., dry_run: bool = ..., page_token: _Optional[str] = ...) -> None: ...

class CancelTasksResponse(_message.Message):
    __slots__ = ["changed", "clean_ups", "counted_at", "matched", "next_page_token", "refused"]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    CLEAN_UPS_FIELD_NUMBER: _ClassVar[int]
    COUNTED_AT_FIELD_NUMBER: _ClassVar[int]
    MATCHED_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    REFUSED_FIELD_NUMBER: _ClassVar[int]
    changed: int
    clean_ups: int
    counted_at: _timestamp_pb2.Timestamp
    matched: int
    next_page_token: str
    refused: int
    def __init__(self, matched: _Optional[int] = ..., changed: _Optional[int] = ..., next_page_token: _Optional[str] = ..., clean_ups: _Optional[int] = ..., refused: _Optional[int] = ..., counted_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class Cause(_message.Message):
    __slots__ = ["failure", "state", "task_id"]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    failure: Failure
    state: TaskState
    task_id: str
    def __init__(self, task_id: _Optional[str] = ..., state: _Optional[_Union[TaskState, str]] = ..., failure: _Optional[_Union[Failure, _Mapping]] = ...) -> None: ...

class ClientLimits(_message.Message):
    __slots__ = ["answers_heartbeats", "features", "heartbeat_interval_ms", "max_frame_tasks", "max_in_flight", "max_message_bytes", "max_payload_bytes", "max_timeout_ms", "server_id"]
    ANSWERS_HEARTBEATS_FIELD_NUMBER: _ClassVar[int]
    FEATURES_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_FRAME_TASKS_FIELD_NUMBER: _ClassVar[int]
    MAX_IN_FLIGHT_FIELD_NUMBER: _ClassVar[int]
    MAX_MESSAGE_BYTES_FIELD_NUMBER: _ClassVar[int]
    MAX_PAYLOAD_BYTES_FIELD_NUMBER: _ClassVar[int]
    MAX_TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    SERVER_ID_FIELD_NUMBER: _ClassVar[int]
    answers_heartbeats: bool
    features: _containers.RepeatedScalarFieldContainer[str]
    heartbeat_interval_ms: int
    max_frame_tasks: int
    max_in_flight: int
    max_message_bytes: int
    max_payload_bytes: int
    max_timeout_ms: int
    server_id: str
    def __init__(self, max_payload_bytes: _Optional[int] = ..., max_message_bytes: _Optional[int] = ..., max_frame_tasks: _Optional[int] = ..., max_in_flight: _Optional[int] = ..., server_id: _Optional[str] = ..., max_timeout_ms: _Optional[int] = ..., heartbeat_interval_ms: _Optional[int] = ..., features: _Optional[_Iterable[str]] = ..., answers_heartbeats: bool = ...) -> None: ...

class DeleteTaskRequest(_message.Message):
    __slots__ = ["task_id"]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    task_id: str
    def __init__(self, task_id: _Optional[str] = ...) -> None: ...

class DeleteTaskResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class DeleteTasksRequest(_message.Message):
    __slots__ = ["dry_run", "filter", "page_token"]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    filter: TaskFilter
    page_token: str
    def __init__(self, filter: _Optional[_Union[TaskFilter, _Mapping]] = ..., dry_run: bool = ..., page_token: _Optional[str] = ...) -> None: ...

class DeleteTasksResponse(_message.Message):
    __slots__ = ["changed", "clean_ups", "counted_at", "matched", "needed", "next_page_token", "refused"]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    CLEAN_UPS_FIELD_NUMBER: _ClassVar[int]
    COUNTED_AT_FIELD_NUMBER: _ClassVar[int]
    MATCHED_FIELD_NUMBER: _ClassVar[int]
    NEEDED_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    REFUSED_FIELD_NUMBER: _ClassVar[int]
    changed: int
    clean_ups: int
    counted_at: _timestamp_pb2.Timestamp
    matched: int
    needed: int
    next_page_token: str
    refused: int
    def __init__(self, matched: _Optional[int] = ..., changed: _Optional[int] = ..., next_page_token: _Optional[str] = ..., needed: _Optional[int] = ..., clean_ups: _Optional[int] = ..., refused: _Optional[int] = ..., counted_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class EnqueueRequest(_message.Message):
    __slots__ = ["shared", "tasks"]
    SHARED_FIELD_NUMBER: _ClassVar[int]
    TASKS_FIELD_NUMBER: _ClassVar[int]
    shared: bool
    tasks: _containers.RepeatedCompositeFieldContainer[EnqueueTask]
    def __init__(self, tasks: _Optional[_Iterable[_Union[EnqueueTask, _Mapping]]] = ..., shared: bool = ...) -> None: ...

class EnqueueResponse(_message.Message):
    __slots__ = ["results"]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[Enqueued]
    def __init__(self, results: _Optional[_Iterable[_Union[Enqueued, _Mapping]]] = ...) -> None: ...

class EnqueueStreamRequest(_message.Message):
    __slots__ = ["shared", "tasks"]
    SHARED_FIELD_NUMBER: _ClassVar[int]
    TASKS_FIELD_NUMBER: _ClassVar[int]
    shared: bool
    tasks: _containers.RepeatedCompositeFieldContainer[EnqueueTask]
    def __init__(self, tasks: _Optional[_Iterable[_Union[EnqueueTask, _Mapping]]] = ..., shared: bool = ...) -> None: ...

class EnqueueStreamResponse(_message.Message):
    __slots__ = ["results"]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[Enqueued]
    def __init__(self, results: _Optional[_Iterable[_Union[Enqueued, _Mapping]]] = ...) -> None: ...

class EnqueueTask(_message.Message):
    __slots__ = ["after", "age", "attempt_timeout", "backoff", "delay", "expire_time", "failed_retention", "fresh_id", "function", "key", "manual", "max_attempts", "metadata", "on_finish", "payload", "payload_ref", "priority", "retention", "run_at", "task_id", "text", "time_to_live", "unique", "unique_until_start"]
    class MetadataEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    AFTER_FIELD_NUMBER: _ClassVar[int]
    AGE_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_TIMEOUT_FIELD_NUMBER: _ClassVar[int]
    BACKOFF_FIELD_NUMBER: _ClassVar[int]
    DELAY_FIELD_NUMBER: _ClassVar[int]
    EXPIRE_TIME_FIELD_NUMBER: _ClassVar[int]
    FAILED_RETENTION_FIELD_NUMBER: _ClassVar[int]
    FRESH_ID_FIELD_NUMBER: _ClassVar[int]
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    MANUAL_FIELD_NUMBER: _ClassVar[int]
    MAX_ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    ON_FINISH_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_REF_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    RETENTION_FIELD_NUMBER: _ClassVar[int]
    RUN_AT_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    TIME_TO_LIVE_FIELD_NUMBER: _ClassVar[int]
    UNIQUE_FIELD_NUMBER: _ClassVar[int]
    UNIQUE_UNTIL_START_FIELD_NUMBER: _ClassVar[int]
    after: After
    age: _duration_pb2.Duration
    attempt_timeout: _duration_pb2.Duration
    backoff: Backoff
    delay: _duration_pb2.Duration
    expire_time: _timestamp_pb2.Timestamp
    failed_retention: _duration_pb2.Duration
    fresh_id: bool
    function: str
    key: str
    manual: bool
    max_attempts: int
    metadata: _containers.ScalarMap[str, str]
    on_finish: Callback
    payload: bytes
    payload_ref: str
    priority: int
    retention: _duration_pb2.Duration
    run_at: _timestamp_pb2.Timestamp
    task_id: str
    text: str
    time_to_live: _duration_pb2.Duration
    unique: str
    unique_until_start: bool
    def __init__(self, function: _Optional[str] = ..., payload: _Optional[bytes] = ..., text: _Optional[str] = ..., task_id: _Optional[str] = ..., metadata: _Optional[_Mapping[str, str]] = ..., run_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., delay: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., priority: _Optional[int] = ..., max_attempts: _Optional[int] = ..., backoff: _Optional[_Union[Backoff, _Mapping]] = ..., attempt_timeout: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., expire_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., time_to_live: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., retention: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., failed_retention: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., fresh_id: bool = ..., payload_ref: _Optional[str] = ..., key: _Optional[str] = ..., on_finish: _Optional[_Union[Callback, _Mapping]] = ..., after: _Optional[_Union[After, _Mapping]] = ..., age: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., manual: bool = ..., unique: _Optional[str] = ..., unique_until_start: bool = ...) -> None: ...

class Enqueued(_message.Message):
    __slots__ = ["error", "existed", "ordered", "run_at", "send_apart", "state", "task_id"]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    EXISTED_FIELD_NUMBER: _ClassVar[int]
    ORDERED_FIELD_NUMBER: _ClassVar[int]
    RUN_AT_FIELD_NUMBER: _ClassVar[int]
    SEND_APART_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    error: Error
    existed: bool
    ordered: bool
    run_at: _timestamp_pb2.Timestamp
    send_apart: bool
    state: TaskState
    task_id: str
    def __init__(self, task_id: _Optional[str] = ..., existed: bool = ..., error: _Optional[_Union[Error, _Mapping]] = ..., state: _Optional[_Union[TaskState, str]] = ..., run_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., ordered: bool = ..., send_apart: bool = ...) -> None: ...

class Error(_message.Message):
    __slots__ = ["code", "message", "metadata", "reason", "retry_after_ms"]
    class MetadataEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    CODE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    RETRY_AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    code: int
    message: str
    metadata: _containers.ScalarMap[str, str]
    reason: str
    retry_after_ms: int
    def __init__(self, code: _Optional[int] = ..., reason: _Optional[str] = ..., message: _Optional[str] = ..., retry_after_ms: _Optional[int] = ..., metadata: _Optional[_Mapping[str, str]] = ...) -> None: ...

class ExplainTaskRequest(_message.Message):
    __slots__ = ["task_id"]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    task_id: str
    def __init__(self, task_id: _Optional[str] = ...) -> None: ...

class ExplainTaskResponse(_message.Message):
    __slots__ = ["attempt", "behind_task_id", "cause", "explanation", "free_slots", "last_heard_ago", "limited", "paused", "position", "run_at", "running_for", "running_step", "schedule_id", "scheduled_time", "slots", "state", "stuck", "stuck_slots", "task_id", "waiting", "waits_for", "worker_id", "workers", "workers_without_inputs"]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    BEHIND_TASK_ID_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    EXPLANATION_FIELD_NUMBER: _ClassVar[int]
    FREE_SLOTS_FIELD_NUMBER: _ClassVar[int]
    LAST_HEARD_AGO_FIELD_NUMBER: _ClassVar[int]
    LIMITED_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FOR_FIELD_NUMBER: _ClassVar[int]
    RUNNING_STEP_FIELD_NUMBER: _ClassVar[int]
    RUN_AT_FIELD_NUMBER: _ClassVar[int]
    SCHEDULED_TIME_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_ID_FIELD_NUMBER: _ClassVar[int]
    SLOTS_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    STUCK_FIELD_NUMBER: _ClassVar[int]
    STUCK_SLOTS_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    WAITING_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    WORKERS_WITHOUT_INPUTS_FIELD_NUMBER: _ClassVar[int]
    WORKER_ID_FIELD_NUMBER: _ClassVar[int]
    attempt: int
    behind_task_id: str
    cause: Cause
    explanation: str
    free_slots: int
    last_heard_ago: _duration_pb2.Duration
    limited: bool
    paused: bool
    position: int
    run_at: _timestamp_pb2.Timestamp
    running_for: _duration_pb2.Duration
    running_step: StepTry
    schedule_id: str
    scheduled_time: _timestamp_pb2.Timestamp
    slots: int
    state: TaskState
    stuck: bool
    stuck_slots: int
    task_id: str
    waiting: Waiting
    waits_for: _containers.RepeatedScalarFieldContainer[str]
    worker_id: str
    workers: int
    workers_without_inputs: int
    def __init__(self, task_id: _Optional[str] = ..., state: _Optional[_Union[TaskState, str]] = ..., explanation: _Optional[str] = ..., workers: _Optional[int] = ..., slots: _Optional[int] = ..., free_slots: _Optional[int] = ..., paused: bool = ..., position: _Optional[int] = ..., run_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., worker_id: _Optional[str] = ..., running_for: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., last_heard_ago: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., attempt: _Optional[int] = ..., limited: bool = ..., behind_task_id: _Optional[str] = ..., stuck_slots: _Optional[int] = ..., schedule_id: _Optional[str] = ..., scheduled_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., waiting: _Optional[_Union[Waiting, _Mapping]] = ..., cause: _Optional[_Union[Cause, _Mapping]] = ..., workers_without_inputs: _Optional[int] = ..., stuck: bool = ..., waits_for: _Optional[_Iterable[str]] = ..., running_step: _Optional[_Union[StepTry, _Mapping]] = ...) -> None: ...

class FailedStep(_message.Message):
    __slots__ = ["attempt", "error_type", "fail_time", "kept", "message", "name", "tries"]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    ERROR_TYPE_FIELD_NUMBER: _ClassVar[int]
    FAIL_TIME_FIELD_NUMBER: _ClassVar[int]
    KEPT_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    TRIES_FIELD_NUMBER: _ClassVar[int]
    attempt: int
    error_type: str
    fail_time: _timestamp_pb2.Timestamp
    kept: bool
    message: str
    name: str
    tries: int
    def __init__(self, name: _Optional[str] = ..., error_type: _Optional[str] = ..., message: _Optional[str] = ..., tries: _Optional[int] = ..., fail_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., attempt: _Optional[int] = ..., kept: bool = ...) -> None: ...

class Failure(_message.Message):
    __slots__ = ["error_type", "message", "reason", "retry", "retry_after_ms", "stack", "status", "step"]
    ERROR_TYPE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    RETRY_AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    RETRY_FIELD_NUMBER: _ClassVar[int]
    STACK_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    error_type: str
    message: str
    reason: str
    retry: bool
    retry_after_ms: int
    stack: str
    status: bytes
    step: str
    def __init__(self, reason: _Optional[str] = ..., message: _Optional[str] = ..., retry: bool = ..., retry_after_ms: _Optional[int] = ..., stack: _Optional[str] = ..., error_type: _Optional[str] = ..., step: _Optional[str] = ..., status: _Optional[bytes] = ...) -> None: ...

class FailureReason(_message.Message):
    __slots__ = ["error_type", "function", "last_message", "last_task_id", "last_time", "reason", "tasks"]
    ERROR_TYPE_FIELD_NUMBER: _ClassVar[int]
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    LAST_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    LAST_TASK_ID_FIELD_NUMBER: _ClassVar[int]
    LAST_TIME_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    TASKS_FIELD_NUMBER: _ClassVar[int]
    error_type: str
    function: str
    last_message: str
    last_task_id: str
    last_time: _timestamp_pb2.Timestamp
    reason: str
    tasks: int
    def __init__(self, function: _Optional[str] = ..., reason: _Optional[str] = ..., tasks: _Optional[int] = ..., last_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., last_task_id: _Optional[str] = ..., last_message: _Optional[str] = ..., error_type: _Optional[str] = ...) -> None: ...

class GetTaskRequest(_message.Message):
    __slots__ = ["blobs", "options", "steps", "task_id", "value_of", "view"]
    BLOBS_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    VALUE_OF_FIELD_NUMBER: _ClassVar[int]
    VIEW_FIELD_NUMBER: _ClassVar[int]
    blobs: bool
    options: bool
    steps: bool
    task_id: str
    value_of: str
    view: TaskView
    def __init__(self, task_id: _Optional[str] = ..., view: _Optional[_Union[TaskView, str]] = ..., blobs: bool = ..., steps: bool = ..., value_of: _Optional[str] = ..., options: bool = ...) -> None: ...

class GetTaskResponse(_message.Message):
    __slots__ = ["options", "task"]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    TASK_FIELD_NUMBER: _ClassVar[int]
    options: EnqueueTask
    task: Task
    def __init__(self, task: _Optional[_Union[Task, _Mapping]] = ..., options: _Optional[_Union[EnqueueTask, _Mapping]] = ...) -> None: ...

class Input(_message.Message):
    __slots__ = ["digest", "end_us", "failure", "name", "result", "result_download", "result_json_string", "state", "task_id", "unseen"]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    END_US_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    RESULT_DOWNLOAD_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    RESULT_JSON_STRING_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    UNSEEN_FIELD_NUMBER: _ClassVar[int]
    digest: int
    end_us: int
    failure: Failure
    name: str
    result: bytes
    result_download: _payload_pb2.Download
    result_json_string: bool
    state: TaskState
    task_id: str
    unseen: bool
    def __init__(self, task_id: _Optional[str] = ..., state: _Optional[_Union[TaskState, str]] = ..., result: _Optional[bytes] = ..., result_download: _Optional[_Union[_payload_pb2.Download, _Mapping]] = ..., failure: _Optional[_Union[Failure, _Mapping]] = ..., name: _Optional[str] = ..., digest: _Optional[int] = ..., end_us: _Optional[int] = ..., unseen: bool = ..., result_json_string: bool = ...) -> None: ...

class ListFailureReasonsRequest(_message.Message):
    __slots__ = ["filter", "page_token"]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    filter: TaskFilter
    page_token: str
    def __init__(self, filter: _Optional[_Union[TaskFilter, _Mapping]] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListFailureReasonsResponse(_message.Message):
    __slots__ = ["next_page_token", "other_tasks", "reasons"]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    OTHER_TASKS_FIELD_NUMBER: _ClassVar[int]
    REASONS_FIELD_NUMBER: _ClassVar[int]
    next_page_token: str
    other_tasks: int
    reasons: _containers.RepeatedCompositeFieldContainer[FailureReason]
    def __init__(self, reasons: _Optional[_Iterable[_Union[FailureReason, _Mapping]]] = ..., other_tasks: _Optional[int] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class ListTasksRequest(_message.Message):
    __slots__ = ["filter", "function", "order", "page_size", "page_token", "previews", "state"]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    ORDER_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    PREVIEWS_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    filter: TaskFilter
    function: str
    order: TaskOrder
    page_size: int
    page_token: str
    previews: bool
    state: TaskState
    def __init__(self, state: _Optional[_Union[TaskState, str]] = ..., function: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., filter: _Optional[_Union[TaskFilter, _Mapping]] = ..., order: _Optional[_Union[TaskOrder, str]] = ..., previews: bool = ...) -> None: ...

class ListTasksResponse(_message.Message):
    __slots__ = ["next_page_token", "tasks"]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    TASKS_FIELD_NUMBER: _ClassVar[int]
    next_page_token: str
    tasks: _containers.RepeatedCompositeFieldContainer[Task]
    def __init__(self, tasks: _Optional[_Iterable[_Union[Task, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class OutputItem(_message.Message):
    __slots__ = ["attempt", "begins", "data", "log", "number", "progress", "step"]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    BEGINS_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    LOG_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    attempt: int
    begins: bool
    data: bytes
    log: str
    number: int
    progress: TaskProgress
    step: str
    def __init__(self, attempt: _Optional[int] = ..., number: _Optional[int] = ..., data: _Optional[bytes] = ..., log: _Optional[str] = ..., progress: _Optional[_Union[TaskProgress, _Mapping]] = ..., step: _Optional[str] = ..., begins: bool = ...) -> None: ...

class Piece(_message.Message):
    __slots__ = ["data", "text"]
    DATA_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    text: str
    def __init__(self, data: _Optional[bytes] = ..., text: _Optional[str] = ...) -> None: ...

class ReadOutputRequest(_message.Message):
    __slots__ = ["after", "follow", "kinds", "task_id"]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    FOLLOW_FIELD_NUMBER: _ClassVar[int]
    KINDS_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    after: str
    follow: bool
    kinds: _containers.RepeatedScalarFieldContainer[OutputKind]
    task_id: str
    def __init__(self, task_id: _Optional[str] = ..., after: _Optional[str] = ..., kinds: _Optional[_Iterable[_Union[OutputKind, str]]] = ..., follow: bool = ...) -> None: ...

class ReadOutputResponse(_message.Message):
    __slots__ = ["items", "position", "restarted", "restarted_step", "skipped", "task"]
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    RESTARTED_FIELD_NUMBER: _ClassVar[int]
    RESTARTED_STEP_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    TASK_FIELD_NUMBER: _ClassVar[int]
    items: _containers.RepeatedCompositeFieldContainer[OutputItem]
    position: str
    restarted: bool
    restarted_step: str
    skipped: int
    task: Task
    def __init__(self, items: _Optional[_Iterable[_Union[OutputItem, _Mapping]]] = ..., position: _Optional[str] = ..., restarted: bool = ..., skipped: _Optional[int] = ..., task: _Optional[_Union[Task, _Mapping]] = ..., restarted_step: _Optional[str] = ...) -> None: ...

class RepairTaskRequest(_message.Message):
    __slots__ = ["dry_run", "retry"]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    RETRY_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    retry: RetryTaskRequest
    def __init__(self, retry: _Optional[_Union[RetryTaskRequest, _Mapping]] = ..., dry_run: bool = ...) -> None: ...

class RepairTaskResponse(_message.Message):
    __slots__ = ["retry"]
    RETRY_FIELD_NUMBER: _ClassVar[int]
    retry: RetryTaskResponse
    def __init__(self, retry: _Optional[_Union[RetryTaskResponse, _Mapping]] = ...) -> None: ...

class RescheduleTaskRequest(_message.Message):
    __slots__ = ["delay", "run_at", "task_id", "time_to_live"]
    DELAY_FIELD_NUMBER: _ClassVar[int]
    RUN_AT_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    TIME_TO_LIVE_FIELD_NUMBER: _ClassVar[int]
    delay: _duration_pb2.Duration
    run_at: _timestamp_pb2.Timestamp
    task_id: str
    time_to_live: _duration_pb2.Duration
    def __init__(self, task_id: _Optional[str] = ..., run_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., delay: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., time_to_live: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class RescheduleTaskResponse(_message.Message):
    __slots__ = ["task"]
    TASK_FIELD_NUMBER: _ClassVar[int]
    task: Task
    def __init__(self, task: _Optional[_Union[Task, _Mapping]] = ...) -> None: ...

class RescheduleTasksRequest(_message.Message):
    __slots__ = ["delay", "dry_run", "filter", "page_token", "retries_only", "run_at", "time_to_live"]
    DELAY_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    RETRIES_ONLY_FIELD_NUMBER: _ClassVar[int]
    RUN_AT_FIELD_NUMBER: _ClassVar[int]
    TIME_TO_LIVE_FIELD_NUMBER: _ClassVar[int]
    delay: _duration_pb2.Duration
    dry_run: bool
    filter: TaskFilter
    page_token: str
    retries_only: bool
    run_at: _timestamp_pb2.Timestamp
    time_to_live: _duration_pb2.Duration
    def __init__(self, filter: _Optional[_Union[TaskFilter, _Mapping]] = ..., dry_run: bool = ..., page_token: _Optional[str] = ..., run_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., delay: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., time_to_live: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., retries_only: bool = ...) -> None: ...

class RescheduleTasksResponse(_message.Message):
    __slots__ = ["changed", "counted_at", "matched", "next_page_token", "refused"]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    COUNTED_AT_FIELD_NUMBER: _ClassVar[int]
    MATCHED_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    REFUSED_FIELD_NUMBER: _ClassVar[int]
    changed: int
    counted_at: _timestamp_pb2.Timestamp
    matched: int
    next_page_token: str
    refused: int
    def __init__(self, matched: _Optional[int] = ..., changed: _Optional[int] = ..., next_page_token: _Optional[str] = ..., refused: _Optional[int] = ..., counted_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class RetriedDependents(_message.Message):
    __slots__ = ["continue_task_ids", "incomplete", "left", "retried"]
    CONTINUE_TASK_IDS_FIELD_NUMBER: _ClassVar[int]
    INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    LEFT_FIELD_NUMBER: _ClassVar[int]
    RETRIED_FIELD_NUMBER: _ClassVar[int]
    continue_task_ids: _containers.RepeatedScalarFieldContainer[str]
    incomplete: bool
    left: int
    retried: int
    def __init__(self, retried: _Optional[int] = ..., left: _Optional[int] = ..., continue_task_ids: _Optional[_Iterable[str]] = ..., incomplete: bool = ...) -> None: ...

class RetryPlan(_message.Message):
    __slots__ = ["advice", "blocked_children", "clean_ups", "deleted_children", "forgotten_failures", "incomplete", "interrupted", "kept_children", "kept_failures", "maybe_undone", "new_keys", "repeated"]
    ADVICE_FIELD_NUMBER: _ClassVar[int]
    BLOCKED_CHILDREN_FIELD_NUMBER: _ClassVar[int]
    CLEAN_UPS_FIELD_NUMBER: _ClassVar[int]
    DELETED_CHILDREN_FIELD_NUMBER: _ClassVar[int]
    FORGOTTEN_FAILURES_FIELD_NUMBER: _ClassVar[int]
    INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    INTERRUPTED_FIELD_NUMBER: _ClassVar[int]
    KEPT_CHILDREN_FIELD_NUMBER: _ClassVar[int]
    KEPT_FAILURES_FIELD_NUMBER: _ClassVar[int]
    MAYBE_UNDONE_FIELD_NUMBER: _ClassVar[int]
    NEW_KEYS_FIELD_NUMBER: _ClassVar[int]
    REPEATED_FIELD_NUMBER: _ClassVar[int]
    advice: _containers.RepeatedScalarFieldContainer[str]
    blocked_children: _containers.RepeatedScalarFieldContainer[str]
    clean_ups: _containers.RepeatedScalarFieldContainer[str]
    deleted_children: _containers.RepeatedScalarFieldContainer[str]
    forgotten_failures: _containers.RepeatedScalarFieldContainer[str]
    incomplete: bool
    interrupted: bool
    kept_children: _containers.RepeatedScalarFieldContainer[str]
    kept_failures: _containers.RepeatedScalarFieldContainer[str]
    maybe_undone: _containers.RepeatedScalarFieldContainer[str]
    new_keys: _containers.RepeatedScalarFieldContainer[str]
    repeated: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, repeated: _Optional[_Iterable[str]] = ..., new_keys: _Optional[_Iterable[str]] = ..., forgotten_failures: _Optional[_Iterable[str]] = ..., maybe_undone: _Optional[_Iterable[str]] = ..., kept_failures: _Optional[_Iterable[str]] = ..., kept_children: _Optional[_Iterable[str]] = ..., blocked_children: _Optional[_Iterable[str]] = ..., deleted_children: _Optional[_Iterable[str]] = ..., interrupted: bool = ..., incomplete: bool = ..., advice: _Optional[_Iterable[str]] = ..., clean_ups: _Optional[_Iterable[str]] = ...) -> None: ...

class RetryTaskRequest(_message.Message):
    __slots__ = ["drop_signal", "from_name", "include_dependents", "repeat_failed", "repeat_steps", "task_id"]
    DROP_SIGNAL_FIELD_NUMBER: _ClassVar[int]
    FROM_NAME_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_DEPENDENTS_FIELD_NUMBER: _ClassVar[int]
    REPEAT_FAILED_FIELD_NUMBER: _ClassVar[int]
    REPEAT_STEPS_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    drop_signal: bool
    from_name: str
    include_dependents: bool
    repeat_failed: bool
    repeat_steps: _containers.RepeatedScalarFieldContainer[str]
    task_id: str
    def __init__(self, task_id: _Optional[str] = ..., include_dependents: bool = ..., from_name: _Optional[str] = ..., repeat_failed: bool = ..., repeat_steps: _Optional[_Iterable[str]] = ..., drop_signal: bool = ...) -> None: ...

class RetryTaskResponse(_message.Message):
    __slots__ = ["dependents", "kept_children", "maybe_undone", "new_keys", "plan", "retried_ancestors", "task"]
    DEPENDENTS_FIELD_NUMBER: _ClassVar[int]
    KEPT_CHILDREN_FIELD_NUMBER: _ClassVar[int]
    MAYBE_UNDONE_FIELD_NUMBER: _ClassVar[int]
    NEW_KEYS_FIELD_NUMBER: _ClassVar[int]
    PLAN_FIELD_NUMBER: _ClassVar[int]
    RETRIED_ANCESTORS_FIELD_NUMBER: _ClassVar[int]
    TASK_FIELD_NUMBER: _ClassVar[int]
    dependents: RetriedDependents
    kept_children: _containers.RepeatedScalarFieldContainer[str]
    maybe_undone: _containers.RepeatedScalarFieldContainer[str]
    new_keys: _containers.RepeatedScalarFieldContainer[str]
    plan: RetryPlan
    retried_ancestors: _containers.RepeatedScalarFieldContainer[str]
    task: Task
    def __init__(self, task: _Optional[_Union[Task, _Mapping]] = ..., dependents: _Optional[_Union[RetriedDependents, _Mapping]] = ..., maybe_undone: _Optional[_Iterable[str]] = ..., new_keys: _Optional[_Iterable[str]] = ..., kept_children: _Optional[_Iterable[str]] = ..., retried_ancestors: _Optional[_Iterable[str]] = ..., plan: _Optional[_Union[RetryPlan, _Mapping]] = ...) -> None: ...

class RetryTasksRequest(_message.Message):
    __slots__ = ["dry_run", "filter", "include_dependents", "page_token"]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_DEPENDENTS_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    filter: TaskFilter
    include_dependents: bool
    page_token: str
    def __init__(self, filter: _Optional[_Union[TaskFilter, _Mapping]] = ..., dry_run: bool = ..., page_token: _Optional[str] = ..., include_dependents: bool = ...) -> None: ...

class RetryTasksResponse(_message.Message):
    __slots__ = ["changed", "counted_at", "dependencies", "dependents", "matched", "next_page_token", "ordered", "refused", "with_clean_ups"]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    COUNTED_AT_FIELD_NUMBER: _ClassVar[int]
    DEPENDENCIES_FIELD_NUMBER: _ClassVar[int]
    DEPENDENTS_FIELD_NUMBER: _ClassVar[int]
    MATCHED_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    ORDERED_FIELD_NUMBER: _ClassVar[int]
    REFUSED_FIELD_NUMBER: _ClassVar[int]
    WITH_CLEAN_UPS_FIELD_NUMBER: _ClassVar[int]
    changed: int
    counted_at: _timestamp_pb2.Timestamp
    dependencies: int
    dependents: RetriedDependents
    matched: int
    next_page_token: str
    ordered: int
    refused: int
    with_clean_ups: int
    def __init__(self, matched: _Optional[int] = ..., changed: _Optional[int] = ..., next_page_token: _Optional[str] = ..., ordered: _Optional[int] = ..., dependents: _Optional[_Union[RetriedDependents, _Mapping]] = ..., dependencies: _Optional[int] = ..., refused: _Optional[int] = ..., with_clean_ups: _Optional[int] = ..., counted_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class RunTaskRequest(_message.Message):
    __slots__ = ["task", "wait"]
    TASK_FIELD_NUMBER: _ClassVar[int]
    WAIT_FIELD_NUMBER: _ClassVar[int]
    task: EnqueueTask
    wait: _duration_pb2.Duration
    def __init__(self, task: _Optional[_Union[EnqueueTask, _Mapping]] = ..., wait: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class RunTaskResponse(_message.Message):
    __slots__ = ["done", "existed", "task"]
    DONE_FIELD_NUMBER: _ClassVar[int]
    EXISTED_FIELD_NUMBER: _ClassVar[int]
    TASK_FIELD_NUMBER: _ClassVar[int]
    done: bool
    existed: bool
    task: Task
    def __init__(self, task: _Optional[_Union[Task, _Mapping]] = ..., done: bool = ..., existed: bool = ...) -> None: ...

class SendSignalRequest(_message.Message):
    __slots__ = ["name", "signal_id", "task_id", "text", "value"]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SIGNAL_ID_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    name: str
    signal_id: str
    task_id: str
    text: str
    value: bytes
    def __init__(self, task_id: _Optional[str] = ..., name: _Optional[str] = ..., value: _Optional[bytes] = ..., text: _Optional[str] = ..., signal_id: _Optional[str] = ...) -> None: ...

class SendSignalResponse(_message.Message):
    __slots__ = ["existed", "signal_id"]
    EXISTED_FIELD_NUMBER: _ClassVar[int]
    SIGNAL_ID_FIELD_NUMBER: _ClassVar[int]
    existed: bool
    signal_id: str
    def __init__(self, signal_id: _Optional[str] = ..., existed: bool = ...) -> None: ...

class StateCount(_message.Message):
    __slots__ = ["state", "tasks"]
    STATE_FIELD_NUMBER: _ClassVar[int]
    TASKS_FIELD_NUMBER: _ClassVar[int]
    state: TaskState
    tasks: int
    def __init__(self, state: _Optional[_Union[TaskState, str]] = ..., tasks: _Optional[int] = ...) -> None: ...

class StepTry(_message.Message):
    __slots__ = ["last_error", "name", "try_number"]
    LAST_ERROR_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    TRY_NUMBER_FIELD_NUMBER: _ClassVar[int]
    last_error: str
    name: str
    try_number: int
    def __init__(self, name: _Optional[str] = ..., try_number: _Optional[int] = ..., last_error: _Optional[str] = ...) -> None: ...

class StreamCallResponse(_message.Message):
    __slots__ = ["outcome", "pieces"]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    PIECES_FIELD_NUMBER: _ClassVar[int]
    outcome: SubmitResponse
    pieces: _containers.RepeatedCompositeFieldContainer[Piece]
    def __init__(self, pieces: _Optional[_Iterable[_Union[Piece, _Mapping]]] = ..., outcome: _Optional[_Union[SubmitResponse, _Mapping]] = ...) -> None: ...

class StreamOutcome(_message.Message):
    __slots__ = ["attempt", "error", "failure", "metadata", "needs_plain_call", "number", "result", "result_json_string", "status", "task_id", "text", "worker_id"]
    class MetadataEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    NEEDS_PLAIN_CALL_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    RESULT_JSON_STRING_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    WORKER_ID_FIELD_NUMBER: _ClassVar[int]
    attempt: int
    error: Error
    failure: Failure
    metadata: _containers.ScalarMap[str, str]
    needs_plain_call: bool
    number: int
    result: bytes
    result_json_string: bool
    status: bytes
    task_id: str
    text: str
    worker_id: str
    def __init__(self, number: _Optional[int] = ..., task_id: _Optional[str] = ..., result: _Optional[bytes] = ..., text: _Optional[str] = ..., failure: _Optional[_Union[Failure, _Mapping]] = ..., error: _Optional[_Union[Error, _Mapping]] = ..., attempt: _Optional[int] = ..., worker_id: _Optional[str] = ..., result_json_string: bool = ..., status: _Optional[bytes] = ..., metadata: _Optional[_Mapping[str, str]] = ..., needs_plain_call: bool = ...) -> None: ...

class StreamTask(_message.Message):
    __slots__ = ["attempt_timeout_ms", "fail_fast", "function", "key", "linger_ms", "max_attempts", "metadata", "method_call", "number", "payload", "priority", "task_id", "text", "timeout_ms"]
    class MetadataEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ATTEMPT_TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    FAIL_FAST_FIELD_NUMBER: _ClassVar[int]
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    LINGER_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    METHOD_CALL_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    attempt_timeout_ms: int
    fail_fast: bool
    function: str
    key: str
    linger_ms: int
    max_attempts: int
    metadata: _containers.ScalarMap[str, str]
    method_call: bool
    number: int
    payload: bytes
    priority: int
    task_id: str
    text: str
    timeout_ms: int
    def __init__(self, number: _Optional[int] = ..., function: _Optional[str] = ..., payload: _Optional[bytes] = ..., text: _Optional[str] = ..., task_id: _Optional[str] = ..., metadata: _Optional[_Mapping[str, str]] = ..., timeout_ms: _Optional[int] = ..., attempt_timeout_ms: _Optional[int] = ..., max_attempts: _Optional[int] = ..., fail_fast: bool = ..., priority: _Optional[int] = ..., linger_ms: _Optional[int] = ..., key: _Optional[str] = ..., method_call: bool = ...) -> None: ...

class SubmitRequest(_message.Message):
    __slots__ = ["attempt_timeout", "download_result", "fail_fast", "function", "key", "linger", "max_attempts", "metadata", "payload", "payload_ref", "priority", "task_id", "text", "timeout"]
    class MetadataEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ATTEMPT_TIMEOUT_FIELD_NUMBER: _ClassVar[int]
    DOWNLOAD_RESULT_FIELD_NUMBER: _ClassVar[int]
    FAIL_FAST_FIELD_NUMBER: _ClassVar[int]
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    LINGER_FIELD_NUMBER: _ClassVar[int]
    MAX_ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_REF_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_FIELD_NUMBER: _ClassVar[int]
    attempt_timeout: _duration_pb2.Duration
    download_result: bool
    fail_fast: bool
    function: str
    key: str
    linger: _duration_pb2.Duration
    max_attempts: int
    metadata: _containers.ScalarMap[str, str]
    payload: bytes
    payload_ref: str
    priority: int
    task_id: str
    text: str
    timeout: _duration_pb2.Duration
    def __init__(self, function: _Optional[str] = ..., payload: _Optional[bytes] = ..., text: _Optional[str] = ..., task_id: _Optional[str] = ..., metadata: _Optional[_Mapping[str, str]] = ..., timeout: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., attempt_timeout: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., max_attempts: _Optional[int] = ..., fail_fast: bool = ..., priority: _Optional[int] = ..., payload_ref: _Optional[str] = ..., download_result: bool = ..., linger: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., key: _Optional[str] = ...) -> None: ...

class SubmitResponse(_message.Message):
    __slots__ = ["attempt", "failure", "metadata", "result", "result_download", "result_json_string", "task_id", "text", "worker_id"]
    class MetadataEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    RESULT_DOWNLOAD_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    RESULT_JSON_STRING_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    WORKER_ID_FIELD_NUMBER: _ClassVar[int]
    attempt: int
    failure: Failure
    metadata: _containers.ScalarMap[str, str]
    result: bytes
    result_download: _payload_pb2.Download
    result_json_string: bool
    task_id: str
    text: str
    worker_id: str
    def __init__(self, task_id: _Optional[str] = ..., result: _Optional[bytes] = ..., text: _Optional[str] = ..., failure: _Optional[_Union[Failure, _Mapping]] = ..., attempt: _Optional[int] = ..., worker_id: _Optional[str] = ..., result_download: _Optional[_Union[_payload_pb2.Download, _Mapping]] = ..., result_json_string: bool = ..., metadata: _Optional[_Mapping[str, str]] = ...) -> None: ...

class SubmitStreamRequest(_message.Message):
    __slots__ = ["cancel_numbers", "tasks"]
    CANCEL_NUMBERS_FIELD_NUMBER: _ClassVar[int]
    TASKS_FIELD_NUMBER: _ClassVar[int]
    cancel_numbers: _containers.RepeatedScalarFieldContainer[int]
    tasks: _containers.RepeatedCompositeFieldContainer[StreamTask]
    def __init__(self, tasks: _Optional[_Iterable[_Union[StreamTask, _Mapping]]] = ..., cancel_numbers: _Optional[_Iterable[int]] = ...) -> None: ...

class SubmitStreamResponse(_message.Message):
    __slots__ = ["limits", "outcomes"]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    OUTCOMES_FIELD_NUMBER: _ClassVar[int]
    limits: ClientLimits
    outcomes: _containers.RepeatedCompositeFieldContainer[StreamOutcome]
    def __init__(self, limits: _Optional[_Union[ClientLimits, _Mapping]] = ..., outcomes: _Optional[_Iterable[_Union[StreamOutcome, _Mapping]]] = ...) -> None: ...

class Task(_message.Message):
    __slots__ = ["after", "after_count", "attempt", "attempts", "awaited_signals", "begin_again_time", "begun_again", "callback_task_id", "cause", "child_name", "children", "clean_up", "content_withheld", "detached", "enqueue_time", "expire_time", "failed_attempts", "failed_steps", "failure", "finish_time", "forget_time", "function", "has_saves", "key", "lost_attempts", "manual", "max_attempts", "metadata", "no_retry", "on_finish", "owner", "parent_id", "payload", "payload_blob", "payload_preview", "priority", "progress", "result", "result_blob", "result_json_string", "run_at", "running_step", "signals", "start_time", "state", "step_backoff", "steps", "submitted", "task_id", "unique", "unique_until_start", "unread_signals", "waiting"]
    class MetadataEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    AFTER_COUNT_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    AWAITED_SIGNALS_FIELD_NUMBER: _ClassVar[int]
    BEGIN_AGAIN_TIME_FIELD_NUMBER: _ClassVar[int]
    BEGUN_AGAIN_FIELD_NUMBER: _ClassVar[int]
    CALLBACK_TASK_ID_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    CHILDREN_FIELD_NUMBER: _ClassVar[int]
    CHILD_NAME_FIELD_NUMBER: _ClassVar[int]
    CLEAN_UP_FIELD_NUMBER: _ClassVar[int]
    CONTENT_WITHHELD_FIELD_NUMBER: _ClassVar[int]
    DETACHED_FIELD_NUMBER: _ClassVar[int]
    ENQUEUE_TIME_FIELD_NUMBER: _ClassVar[int]
    EXPIRE_TIME_FIELD_NUMBER: _ClassVar[int]
    FAILED_ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    FAILED_STEPS_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    FINISH_TIME_FIELD_NUMBER: _ClassVar[int]
    FORGET_TIME_FIELD_NUMBER: _ClassVar[int]
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    HAS_SAVES_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    LOST_ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    MANUAL_FIELD_NUMBER: _ClassVar[int]
    MAX_ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    NO_RETRY_FIELD_NUMBER: _ClassVar[int]
    ON_FINISH_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    PARENT_ID_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_BLOB_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_PREVIEW_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_BLOB_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    RESULT_JSON_STRING_FIELD_NUMBER: _ClassVar[int]
    RUNNING_STEP_FIELD_NUMBER: _ClassVar[int]
    RUN_AT_FIELD_NUMBER: _ClassVar[int]
    SIGNALS_FIELD_NUMBER: _ClassVar[int]
    START_TIME_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    STEP_BACKOFF_FIELD_NUMBER: _ClassVar[int]
    SUBMITTED_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    UNIQUE_FIELD_NUMBER: _ClassVar[int]
    UNIQUE_UNTIL_START_FIELD_NUMBER: _ClassVar[int]
    UNREAD_SIGNALS_FIELD_NUMBER: _ClassVar[int]
    WAITING_FIELD_NUMBER: _ClassVar[int]
    after: After
    after_count: int
    attempt: int
    attempts: _containers.RepeatedCompositeFieldContainer[Attempt]
    awaited_signals: _containers.RepeatedScalarFieldContainer[str]
    begin_again_time: _timestamp_pb2.Timestamp
    begun_again: int
    callback_task_id: str
    cause: Cause
    child_name: str
    children: _containers.RepeatedCompositeFieldContainer[StateCount]
    clean_up: bool
    content_withheld: bool
    detached: bool
    enqueue_time: _timestamp_pb2.Timestamp
    expire_time: _timestamp_pb2.Timestamp
    failed_attempts: int
    failed_steps: _containers.RepeatedCompositeFieldContainer[FailedStep]
    failure: Failure
    finish_time: _timestamp_pb2.Timestamp
    forget_time: _timestamp_pb2.Timestamp
    function: str
    has_saves: bool
    key: str
    lost_attempts: int
    manual: bool
    max_attempts: int
    metadata: _containers.ScalarMap[str, str]
    no_retry: NoRetry
    on_finish: Callback
    owner: str
    parent_id: str
    payload: bytes
    payload_blob: _payload_pb2.Blob
    payload_preview: bytes
    priority: int
    progress: TaskProgress
    result: bytes
    result_blob: _payload_pb2.Blob
    result_json_string: bool
    run_at: _timestamp_pb2.Timestamp
    running_step: StepTry
    signals: _containers.RepeatedCompositeFieldContainer[TaskSignal]
    start_time: _timestamp_pb2.Timestamp
    state: TaskState
    step_backoff: bool
    steps: _containers.RepeatedCompositeFieldContainer[TaskStep]
    submitted: bool
    task_id: str
    unique: str
    unique_until_start: bool
    unread_signals: int
    waiting: Waiting
    def __init__(self, task_id: _Optional[str] = ..., function: _Optional[str] = ..., state: _Optional[_Union[TaskState, str]] = ..., priority: _Optional[int] = ..., enqueue_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., run_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., expire_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., finish_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., forget_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., max_attempts: _Optional[int] = ..., failed_attempts: _Optional[int] = ..., lost_attempts: _Optional[int] = ..., attempts: _Optional[_Iterable[_Union[Attempt, _Mapping]]] = ..., metadata: _Optional[_Mapping[str, str]] = ..., payload: _Optional[bytes] = ..., result: _Optional[bytes] = ..., result_json_string: bool = ..., failure: _Optional[_Union[Failure, _Mapping]] = ..., owner: _Optional[str] = ..., content_withheld: bool = ..., payload_blob: _Optional[_Union[_payload_pb2.Blob, _Mapping]] = ..., result_blob: _Optional[_Union[_payload_pb2.Blob, _Mapping]] = ..., key: _Optional[str] = ..., on_finish: _Optional[_Union[Callback, _Mapping]] = ..., callback_task_id: _Optional[str] = ..., waiting: _Optional[_Union[Waiting, _Mapping]] = ..., progress: _Optional[_Union[TaskProgress, _Mapping]] = ..., after: _Optional[_Union[After, _Mapping]] = ..., after_count: _Optional[int] = ..., cause: _Optional[_Union[Cause, _Mapping]] = ..., no_retry: _Optional[_Union[NoRetry, str]] = ..., manual: bool = ..., parent_id: _Optional[str] = ..., child_name: _Optional[str] = ..., detached: bool = ..., children: _Optional[_Iterable[_Union[StateCount, _Mapping]]] = ..., steps: _Optional[_Iterable[_Union[TaskStep, _Mapping]]] = ..., has_saves: bool = ..., attempt: _Optional[int] = ..., start_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., payload_preview: _Optional[bytes] = ..., signals: _Optional[_Iterable[_Union[TaskSignal, _Mapping]]] = ..., unread_signals: _Optional[int] = ..., awaited_signals: _Optional[_Iterable[str]] = ..., clean_up: bool = ..., running_step: _Optional[_Union[StepTry, _Mapping]] = ..., failed_steps: _Optional[_Iterable[_Union[FailedStep, _Mapping]]] = ..., begun_again: _Optional[int] = ..., begin_again_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., unique: _Optional[str] = ..., unique_until_start: bool = ..., step_backoff: bool = ..., submitted: bool = ...) -> None: ...

class TaskFilter(_message.Message):
    __slots__ = ["after", "changed_before", "counted_at", "enqueued_before", "enqueued_from", "error_group", "error_message", "error_type", "function", "id_prefix", "ignore_case", "key", "manual", "metadata", "no_parent", "owner", "parent_id", "reason", "state", "unhandled", "waiting", "worker_id"]
    class MetadataEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    AFTER_FIELD_NUMBER: _ClassVar[int]
    CHANGED_BEFORE_FIELD_NUMBER: _ClassVar[int]
    COUNTED_AT_FIELD_NUMBER: _ClassVar[int]
    ENQUEUED_BEFORE_FIELD_NUMBER: _ClassVar[int]
    ENQUEUED_FROM_FIELD_NUMBER: _ClassVar[int]
    ERROR_GROUP_FIELD_NUMBER: _ClassVar[int]
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    ERROR_TYPE_FIELD_NUMBER: _ClassVar[int]
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    ID_PREFIX_FIELD_NUMBER: _ClassVar[int]
    IGNORE_CASE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    MANUAL_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    NO_PARENT_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    PARENT_ID_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    UNHANDLED_FIELD_NUMBER: _ClassVar[int]
    WAITING_FIELD_NUMBER: _ClassVar[int]
    WORKER_ID_FIELD_NUMBER: _ClassVar[int]
    after: str
    changed_before: _timestamp_pb2.Timestamp
    counted_at: _timestamp_pb2.Timestamp
    enqueued_before: _timestamp_pb2.Timestamp
    enqueued_from: _timestamp_pb2.Timestamp
    error_group: str
    error_message: str
    error_type: str
    function: str
    id_prefix: str
    ignore_case: bool
    key: str
    manual: bool
    metadata: _containers.ScalarMap[str, str]
    no_parent: bool
    owner: str
    parent_id: str
    reason: str
    state: TaskState
    unhandled: bool
    waiting: bool
    worker_id: str
    def __init__(self, state: _Optional[_Union[TaskState, str]] = ..., function: _Optional[str] = ..., owner: _Optional[str] = ..., worker_id: _Optional[str] = ..., reason: _Optional[str] = ..., id_prefix: _Optional[str] = ..., enqueued_from: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., enqueued_before: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., metadata: _Optional[_Mapping[str, str]] = ..., waiting: bool = ..., key: _Optional[str] = ..., error_type: _Optional[str] = ..., after: _Optional[str] = ..., parent_id: _Optional[str] = ..., no_parent: bool = ..., manual: bool = ..., changed_before: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., error_message: _Optional[str] = ..., counted_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., unhandled: bool = ..., error_group: _Optional[str] = ..., ignore_case: bool = ...) -> None: ...

class TaskProgress(_message.Message):
    __slots__ = ["message", "percent"]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    PERCENT_FIELD_NUMBER: _ClassVar[int]
    message: str
    percent: float
    def __init__(self, percent: _Optional[float] = ..., message: _Optional[str] = ...) -> None: ...

class TaskSignal(_message.Message):
    __slots__ = ["name", "send_time", "sent_by", "signal_id", "taken_by", "value", "value_bytes"]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SEND_TIME_FIELD_NUMBER: _ClassVar[int]
    SENT_BY_FIELD_NUMBER: _ClassVar[int]
    SIGNAL_ID_FIELD_NUMBER: _ClassVar[int]
    TAKEN_BY_FIELD_NUMBER: _ClassVar[int]
    VALUE_BYTES_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    name: str
    send_time: _timestamp_pb2.Timestamp
    sent_by: str
    signal_id: str
    taken_by: str
    value: bytes
    value_bytes: int
    def __init__(self, name: _Optional[str] = ..., signal_id: _Optional[str] = ..., send_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., sent_by: _Optional[str] = ..., taken_by: _Optional[str] = ..., value: _Optional[bytes] = ..., value_bytes: _Optional[int] = ...) -> None: ...

class TaskStep(_message.Message):
    __slots__ = ["attempt", "end_time", "kind", "name", "start_time", "value", "value_bytes"]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    END_TIME_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    START_TIME_FIELD_NUMBER: _ClassVar[int]
    VALUE_BYTES_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    attempt: int
    end_time: _timestamp_pb2.Timestamp
    kind: StepKind
    name: str
    start_time: _timestamp_pb2.Timestamp
    value: bytes
    value_bytes: int
    def __init__(self, name: _Optional[str] = ..., kind: _Optional[_Union[StepKind, str]] = ..., attempt: _Optional[int] = ..., start_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., end_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., value: _Optional[bytes] = ..., value_bytes: _Optional[int] = ...) -> None: ...

class WaitTaskRequest(_message.Message):
    __slots__ = ["blobs", "task_id", "timeout", "view"]
    BLOBS_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_FIELD_NUMBER: _ClassVar[int]
    VIEW_FIELD_NUMBER: _ClassVar[int]
    blobs: bool
    task_id: str
    timeout: _duration_pb2.Duration
    view: TaskView
    def __init__(self, task_id: _Optional[str] = ..., timeout: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., view: _Optional[_Union[TaskView, str]] = ..., blobs: bool = ...) -> None: ...

class WaitTaskResponse(_message.Message):
    __slots__ = ["done", "task"]
    DONE_FIELD_NUMBER: _ClassVar[int]
    TASK_FIELD_NUMBER: _ClassVar[int]
    done: bool
    task: Task
    def __init__(self, task: _Optional[_Union[Task, _Mapping]] = ..., done: bool = ...) -> None: ...

class Waiting(_message.Message):
    __slots__ = ["open", "task_ids"]
    OPEN_FIELD_NUMBER: _ClassVar[int]
    TASK_IDS_FIELD_NUMBER: _ClassVar[int]
    open: int
    task_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, open: _Optional[int] = ..., task_ids: _Optional[_Iterable[str]] = ...) -> None: ...

class WatchTasksRequest(_message.Message):
    __slots__ = ["after_seq", "all", "task_ids"]
    AFTER_SEQ_FIELD_NUMBER: _ClassVar[int]
    ALL_FIELD_NUMBER: _ClassVar[int]
    TASK_IDS_FIELD_NUMBER: _ClassVar[int]
    after_seq: int
    all: bool
    task_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, task_ids: _Optional[_Iterable[str]] = ..., all: bool = ..., after_seq: _Optional[int] = ...) -> None: ...

class WatchTasksResponse(_message.Message):
    __slots__ = ["seq", "task"]
    SEQ_FIELD_NUMBER: _ClassVar[int]
    TASK_FIELD_NUMBER: _ClassVar[int]
    seq: int
    task: Task
    def __init__(self, seq: _Optional[int] = ..., task: _Optional[_Union[Task, _Mapping]] = ...) -> None: ...

class TaskState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class StepKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class NoRetry(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class TaskView(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class TaskOrder(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class OutputKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
