from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Queues(_message.Message):
    __slots__ = ["functions", "next_page_token"]
    class Function(_message.Message):
        __slots__ = ["name", "queued"]
        NAME_FIELD_NUMBER: _ClassVar[int]
        QUEUED_FIELD_NUMBER: _ClassVar[int]
        name: str
        queued: int
        def __init__(self, name: _Optional[str] = ..., queued: _Optional[int] = ...) -> None: ...
    FUNCTIONS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    functions: _containers.RepeatedCompositeFieldContainer[Queues.Function]
    next_page_token: str
    def __init__(self, functions: _Optional[_Iterable[_Union[Queues.Function, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class QueuesRequest(_message.Message):
    __slots__ = ["cluster", "page_size", "page_token"]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    cluster: bool
    page_size: int
    page_token: str
    def __init__(self, page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., cluster: bool = ...) -> None: ...

class Rights(_message.Message):
    __slots__ = ["observe", "work"]
    OBSERVE_FIELD_NUMBER: _ClassVar[int]
    WORK_FIELD_NUMBER: _ClassVar[int]
    observe: bool
    work: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, work: _Optional[_Iterable[str]] = ..., observe: bool = ...) -> None: ...

class ServerInfo(_message.Message):
    __slots__ = ["caller", "contract_versions", "features", "node", "store"]
    CALLER_FIELD_NUMBER: _ClassVar[int]
    CONTRACT_VERSIONS_FIELD_NUMBER: _ClassVar[int]
    FEATURES_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    STORE_FIELD_NUMBER: _ClassVar[int]
    caller: Rights
    contract_versions: _containers.RepeatedScalarFieldContainer[str]
    features: _containers.RepeatedScalarFieldContainer[str]
    node: str
    store: str
    def __init__(self, store: _Optional[str] = ..., caller: _Optional[_Union[Rights, _Mapping]] = ..., contract_versions: _Optional[_Iterable[str]] = ..., features: _Optional[_Iterable[str]] = ..., node: _Optional[str] = ...) -> None: ...
