"""Classifies the refusals of a blob store. S3 reports many passing conditions as 400."""

import http.client
import re
import urllib.error

from .._errors import Code, NoVerdict
from .._text import shorten

_TEMPORARY = {"RequestTimeout", "IncompleteBody"}
_EXPIRED = {"ExpiredToken", "TokenRefreshRequired"}
_OTHER_BYTES = {"BadDigest", "XAmzContentChecksumMismatch", "XAmzContentSHA256Mismatch"}


def refusal(answer: urllib.error.HTTPError, uploading: bool) -> NoVerdict:
    """Read and close an answer; it may block. Quote only its code: the rest may have a token."""
    try:
        found = re.search(rb"<Code>([A-Za-z0-9]{1,64})</Code>", answer.read(4096))
    except (OSError, http.client.HTTPException):
        found = None
    finally:
        answer.close()
    status, name = answer.code, found[1].decode() if found else ""
    message = f"the blob store answered {status} {name}".rstrip()
    details = {"http_status": str(status)} | ({"store_code": name} if name else {})
    if status in (404, 416):
        return NoVerdict(Code.NOT_FOUND, "BLOB_MISSING", message, metadata=details)
    if uploading and (name in _OTHER_BYTES or status == 400 and not name):
        message += ": don't change the file while it is sent"
    return NoVerdict(Code.UNAVAILABLE, "BLOBS_UNAVAILABLE", message, metadata=details)


def unreachable(error: Exception) -> NoVerdict:
    message = f"the blob store can't be used: {shorten(str(error))}"
    return NoVerdict(Code.UNAVAILABLE, "BLOBS_UNAVAILABLE", message)


def is_temporary(error: NoVerdict) -> bool:
    """Report whether the same request may succeed later."""
    if error.reason != "BLOBS_UNAVAILABLE":
        return False
    status = int(error.metadata.get("http_status", 503))
    return status >= 500 or status in (408, 429) or error.metadata.get("store_code") in _TEMPORARY


def is_expired(error: NoVerdict) -> bool:
    """Report whether a request with a new URL may succeed."""
    details = error.metadata
    return details.get("http_status") == "403" or details.get("store_code") in _EXPIRED
