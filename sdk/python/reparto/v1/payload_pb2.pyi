from google.protobuf import descriptor_pb2 as _descriptor_pb2
from google.protobuf import timestamp_pb2 as _timestamp_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
RIGHT_FIELD_NUMBER: _ClassVar[int]
right: _descriptor.FieldDescriptor

class Blob(_message.Message):
    __slots__ = ["sha256", "size_bytes"]
    SHA256_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    sha256: bytes
    size_bytes: int
    def __init__(self, size_bytes: _Optional[int] = ..., sha256: _Optional[bytes] = ...) -> None: ...

class CollectBlobsRequest(_message.Message):
    __slots__ = ["dry_run", "foreign"]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    FOREIGN_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    foreign: bool
    def __init__(self, dry_run: bool = ..., foreign: bool = ...) -> None: ...

class CollectBlobsResponse(_message.Message):
    __slots__ = ["blobs", "bytes", "foreign_blobs", "foreign_bytes", "kept_blobs", "kept_bytes"]
    BLOBS_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    FOREIGN_BLOBS_FIELD_NUMBER: _ClassVar[int]
    FOREIGN_BYTES_FIELD_NUMBER: _ClassVar[int]
    KEPT_BLOBS_FIELD_NUMBER: _ClassVar[int]
    KEPT_BYTES_FIELD_NUMBER: _ClassVar[int]
    blobs: int
    bytes: int
    foreign_blobs: int
    foreign_bytes: int
    kept_blobs: int
    kept_bytes: int
    def __init__(self, blobs: _Optional[int] = ..., bytes: _Optional[int] = ..., kept_blobs: _Optional[int] = ..., kept_bytes: _Optional[int] = ..., foreign_blobs: _Optional[int] = ..., foreign_bytes: _Optional[int] = ...) -> None: ...

class CompleteUploadRequest(_message.Message):
    __slots__ = ["ref"]
    REF_FIELD_NUMBER: _ClassVar[int]
    ref: str
    def __init__(self, ref: _Optional[str] = ...) -> None: ...

class CompleteUploadResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class Download(_message.Message):
    __slots__ = ["headers", "sha256", "size_bytes", "url"]
    class HeadersEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    HEADERS_FIELD_NUMBER: _ClassVar[int]
    SHA256_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    URL_FIELD_NUMBER: _ClassVar[int]
    headers: _containers.ScalarMap[str, str]
    sha256: bytes
    size_bytes: int
    url: str
    def __init__(self, url: _Optional[str] = ..., headers: _Optional[_Mapping[str, str]] = ..., size_bytes: _Optional[int] = ..., sha256: _Optional[bytes] = ...) -> None: ...

class ListBlobsRequest(_message.Message):
    __slots__ = ["page_size", "page_token"]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    page_size: int
    page_token: str
    def __init__(self, page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListBlobsResponse(_message.Message):
    __slots__ = ["blobs", "next_page_token"]
    BLOBS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    blobs: _containers.RepeatedCompositeFieldContainer[StoredBlob]
    next_page_token: str
    def __init__(self, blobs: _Optional[_Iterable[_Union[StoredBlob, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class PrepareDownloadRequest(_message.Message):
    __slots__ = ["payload", "task_id"]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    payload: bool
    task_id: str
    def __init__(self, task_id: _Optional[str] = ..., payload: bool = ...) -> None: ...

class PrepareDownloadResponse(_message.Message):
    __slots__ = ["download"]
    DOWNLOAD_FIELD_NUMBER: _ClassVar[int]
    download: Download
    def __init__(self, download: _Optional[_Union[Download, _Mapping]] = ...) -> None: ...

class PrepareUploadRequest(_message.Message):
    __slots__ = ["function", "part_sha256", "ref", "result", "sha256", "size_bytes", "task_id"]
    FUNCTION_FIELD_NUMBER: _ClassVar[int]
    PART_SHA256_FIELD_NUMBER: _ClassVar[int]
    REF_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    SHA256_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    function: str
    part_sha256: _containers.RepeatedScalarFieldContainer[bytes]
    ref: str
    result: bool
    sha256: bytes
    size_bytes: int
    task_id: str
    def __init__(self, size_bytes: _Optional[int] = ..., sha256: _Optional[bytes] = ..., function: _Optional[str] = ..., task_id: _Optional[str] = ..., result: bool = ..., part_sha256: _Optional[_Iterable[bytes]] = ..., ref: _Optional[str] = ...) -> None: ...

class PrepareUploadResponse(_message.Message):
    __slots__ = ["parts", "ref", "task_id"]
    PARTS_FIELD_NUMBER: _ClassVar[int]
    REF_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    parts: _containers.RepeatedCompositeFieldContainer[UploadPart]
    ref: str
    task_id: str
    def __init__(self, ref: _Optional[str] = ..., parts: _Optional[_Iterable[_Union[UploadPart, _Mapping]]] = ..., task_id: _Optional[str] = ...) -> None: ...

class StoredBlob(_message.Message):
    __slots__ = ["create_time", "foreign", "keep_until", "key", "size_bytes", "task_id", "used"]
    CREATE_TIME_FIELD_NUMBER: _ClassVar[int]
    FOREIGN_FIELD_NUMBER: _ClassVar[int]
    KEEP_UNTIL_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    USED_FIELD_NUMBER: _ClassVar[int]
    create_time: _timestamp_pb2.Timestamp
    foreign: bool
    keep_until: _timestamp_pb2.Timestamp
    key: str
    size_bytes: int
    task_id: str
    used: bool
    def __init__(self, key: _Optional[str] = ..., size_bytes: _Optional[int] = ..., create_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., task_id: _Optional[str] = ..., used: bool = ..., keep_until: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., foreign: bool = ...) -> None: ...

class UploadPart(_message.Message):
    __slots__ = ["expire_time", "headers", "offset", "size_bytes", "url"]
    class HeadersEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    EXPIRE_TIME_FIELD_NUMBER: _ClassVar[int]
    HEADERS_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    URL_FIELD_NUMBER: _ClassVar[int]
    expire_time: _timestamp_pb2.Timestamp
    headers: _containers.ScalarMap[str, str]
    offset: int
    size_bytes: int
    url: str
    def __init__(self, url: _Optional[str] = ..., headers: _Optional[_Mapping[str, str]] = ..., offset: _Optional[int] = ..., size_bytes: _Optional[int] = ..., expire_time: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...
