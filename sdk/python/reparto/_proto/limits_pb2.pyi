from google.protobuf import duration_pb2 as _duration_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class FunctionLimits(_message.Message):
    __slots__ = ["admit", "balance", "default_attempt_timeout", "default_max_attempts", "default_retention", "key_debounce", "key_debounce_max", "key_max_running", "key_max_running_for", "key_order", "key_rate", "key_rate_for", "key_weights", "max_running", "max_wait", "on_limit", "rate", "scope"]
    ADMIT_FIELD_NUMBER: _ClassVar[int]
    BALANCE_FIELD_NUMBER: _ClassVar[int]
    DEFAULT_ATTEMPT_TIMEOUT_FIELD_NUMBER: _ClassVar[int]
    DEFAULT_MAX_ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    DEFAULT_RETENTION_FIELD_NUMBER: _ClassVar[int]
    KEY_DEBOUNCE_FIELD_NUMBER: _ClassVar[int]
    KEY_DEBOUNCE_MAX_FIELD_NUMBER: _ClassVar[int]
    KEY_MAX_RUNNING_FIELD_NUMBER: _ClassVar[int]
    KEY_MAX_RUNNING_FOR_FIELD_NUMBER: _ClassVar[int]
    KEY_ORDER_FIELD_NUMBER: _ClassVar[int]
    KEY_RATE_FIELD_NUMBER: _ClassVar[int]
    KEY_RATE_FOR_FIELD_NUMBER: _ClassVar[int]
    KEY_WEIGHTS_FIELD_NUMBER: _ClassVar[int]
    MAX_RUNNING_FIELD_NUMBER: _ClassVar[int]
    MAX_WAIT_FIELD_NUMBER: _ClassVar[int]
    ON_LIMIT_FIELD_NUMBER: _ClassVar[int]
    RATE_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    admit: int
    balance: int
    default_attempt_timeout: _duration_pb2.Duration
    default_max_attempts: int
    default_retention: _duration_pb2.Duration
    key_debounce: _duration_pb2.Duration
    key_debounce_max: _duration_pb2.Duration
    key_max_running: int
    key_max_running_for: _containers.RepeatedCompositeFieldContainer[KeyMaxRunning]
    key_order: int
    key_rate: Rate
    key_rate_for: _containers.RepeatedCompositeFieldContainer[KeyRate]
    key_weights: _containers.RepeatedCompositeFieldContainer[KeyWeight]
    max_running: int
    max_wait: _duration_pb2.Duration
    on_limit: int
    rate: Rate
    scope: int
    def __init__(self, max_running: _Optional[int] = ..., rate: _Optional[_Union[Rate, _Mapping]] = ..., key_max_running: _Optional[int] = ..., key_rate: _Optional[_Union[Rate, _Mapping]] = ..., key_weights: _Optional[_Iterable[_Union[KeyWeight, _Mapping]]] = ..., on_limit: _Optional[int] = ..., admit: _Optional[int] = ..., scope: _Optional[int] = ..., key_order: _Optional[int] = ..., key_debounce: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., key_max_running_for: _Optional[_Iterable[_Union[KeyMaxRunning, _Mapping]]] = ..., key_rate_for: _Optional[_Iterable[_Union[KeyRate, _Mapping]]] = ..., default_max_attempts: _Optional[int] = ..., default_attempt_timeout: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., default_retention: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., key_debounce_max: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., balance: _Optional[int] = ..., max_wait: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class GetFunctionLimitsRequest(_message.Message):
    __slots__ = ["function"]
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    function: str
    def __init__(self, function: _Optional[str] = ...) -> None: ...

class GetFunctionLimitsResponse(_message.Message):
    __slots__ = ["in_file", "limits"]
    IN_FILE_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    in_file: bool
    limits: FunctionLimits
    def __init__(self, limits: _Optional[_Union[FunctionLimits, _Mapping]] = ..., in_file: bool = ...) -> None: ...

class KeyMaxRunning(_message.Message):
    __slots__ = ["max_running", "pattern"]
    MAX_RUNNING_FIELD_NUMBER: _ClassVar[int]
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    max_running: int
    pattern: str
    def __init__(self, pattern: _Optional[str] = ..., max_running: _Optional[int] = ...) -> None: ...

class KeyRate(_message.Message):
    __slots__ = ["pattern", "rate"]
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    RATE_FIELD_NUMBER: _ClassVar[int]
    pattern: str
    rate: Rate
    def __init__(self, pattern: _Optional[str] = ..., rate: _Optional[_Union[Rate, _Mapping]] = ...) -> None: ...

class KeyWeight(_message.Message):
    __slots__ = ["pattern", "weight"]
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    pattern: str
    weight: int
    def __init__(self, pattern: _Optional[str] = ..., weight: _Optional[int] = ...) -> None: ...

class Rate(_message.Message):
    __slots__ = ["burst", "count", "per"]
    BURST_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    PER_FIELD_NUMBER: _ClassVar[int]
    burst: int
    count: int
    per: _duration_pb2.Duration
    def __init__(self, count: _Optional[int] = ..., per: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., burst: _Optional[int] = ...) -> None: ...

class SetFunctionLimitsRequest(_message.Message):
    __slots__ = ["function", "limits"]
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    function: str
    limits: FunctionLimits
    def __init__(self, function: _Optional[str] = ..., limits: _Optional[_Union[FunctionLimits, _Mapping]] = ...) -> None: ...

class UpdateFunctionLimitsRequest(_message.Message):
    __slots__ = ["function", "limits", "refuse_unnamed", "remove"]
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    REFUSE_UNNAMED_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    function: str
    limits: FunctionLimits
    refuse_unnamed: bool
    remove: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, function: _Optional[str] = ..., limits: _Optional[_Union[FunctionLimits, _Mapping]] = ..., remove: _Optional[_Iterable[str]] = ..., refuse_unnamed: bool = ...) -> None: ...

class UpdateFunctionLimitsResponse(_message.Message):
    __slots__ = ["limits"]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    limits: FunctionLimits
    def __init__(self, limits: _Optional[_Union[FunctionLimits, _Mapping]] = ...) -> None: ...
