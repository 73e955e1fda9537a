"""Spells the floats of Pydantic's JSON as the module `json` does.

A payload's bytes identify its task: a repeat of an enqueue joins only with the same bytes, and so
do a unique job and a child. So they must not depend on the release of the SDK or of Pydantic.
"""

import re

# Both write the same digits. They differ in 1e-7 for 1e-07, 1e16 for 1e+16, and 0.00001 for 1e-05.
_SHORT_EXPONENT = re.compile(rb"e-(?=\d(?!\d))")
_UNSIGNED_EXPONENT = re.compile(rb"e(?=\d)")
_LEADING_ZEROS = re.compile(rb"0\.0000(?<!\d0\.0000)(\d)(\d*)")


def respelled(data: bytes) -> bytes:
    """Raise ValueError for NaN and Infinity, which are not JSON."""
    has_escapes = b"\\" in data
    if has_escapes:  # JSON has no raw control characters, so those can stand for the escapes
        data = data.replace(b"\\\\", b"\0").replace(b'\\"', b"\1")
    parts = data.split(b'"')
    parts[::2] = _outside_strings(b'"'.join(parts[::2])).split(b'"')
    data = b'"'.join(parts)
    return data.replace(b"\0", b"\\\\").replace(b"\1", b'\\"') if has_escapes else data


def _outside_strings(data: bytes) -> bytes:
    if b"N" in data or b"I" in data:
        raise ValueError("Out of range float values are not JSON compliant")
    data = _SHORT_EXPONENT.sub(b"e-0", data)
    data = _UNSIGNED_EXPONENT.sub(b"e+", data)
    return _LEADING_ZEROS.sub(_with_exponent, data)


def _with_exponent(number: re.Match[bytes]) -> bytes:
    return b"%s.%se-05" % number.groups() if number[2] else number[1] + b"e-05"
