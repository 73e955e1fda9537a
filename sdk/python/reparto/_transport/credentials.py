"""Reads tokens and PEM files as editors save them, and while they are being replaced."""

import logging
import os
import re
from collections.abc import Callable
from pathlib import Path
from typing import Generic, TypeVar

log = logging.getLogger("reparto")

T = TypeVar("T")

_PEM_BLOCK = re.compile(rb"-----BEGIN ([A-Z0-9 ]+)-----(?:[^-]|-(?!-))*-----END \1-----")


class LastGood(Generic[T]):
    """Reads files for each call. Only the first time, in the constructor, can that fail."""

    def __init__(self, read: Callable[[], T]) -> None:
        self._read = read
        self._value = read()
        self._warned = False

    def __call__(self) -> T:
        try:
            self._value, self._warned = self._read(), False
        except (OSError, ValueError) as error:
            if not self._warned:
                log.warning("%s; using the last contents that were valid", error)
            self._warned = True
        return self._value


def clean_token(text: str) -> str:
    token = text.lstrip("\ufeff").strip()
    if not re.fullmatch(r"[!-~]+", token):
        raise ValueError("invalid token: give printable ASCII characters without spaces")
    return token


def read_token(path: str | os.PathLike[str]) -> str:
    try:
        return clean_token(_read_ascii(path).decode(errors="replace"))
    except ValueError as error:
        raise ValueError(f"{path}: {error}") from None


def read_pem(path: str | os.PathLike[str]) -> bytes:
    """Return the blocks of a PEM file, without the text between them."""
    content = _read_ascii(path)
    blocks = [block[0] + b"\n" for block in _PEM_BLOCK.finditer(content)]
    if not blocks:
        raise ValueError(f"{path} has no certificate or key: give a PEM file")
    if len(blocks) != content.count(b"-----BEGIN "):
        raise ValueError(f"{path} has an incomplete certificate or key: give a whole PEM file")
    return b"".join(blocks)


def _read_ascii(path: str | os.PathLike[str]) -> bytes:
    """UTF-16 and byte order marks add only these bytes to ASCII."""
    return Path(path).read_bytes().replace(b"\0", b"").lstrip(b"\xef\xbb\xbf\xff\xfe")
