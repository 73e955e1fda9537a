"""The forms of a balancer's address."""

import ipaddress
import re

from .._text import quote

_URL = re.compile(r"(\w+)://(\[[^/@\]]+\]|[^/@:?#\s]*)(:\d+)?/?")
#: The default port of each scheme, and whether it stands for TLS.
_SCHEMES = {"http": (80, False), "https": (443, True), "grpc": (9090, False), "grpcs": (9090, True)}


def parse(address: str) -> tuple[str, bool | None]:
    """Return the target for gRPC, and for a URL whether it asks for TLS. Raise ValueError."""
    text = address.strip() if isinstance(address, str) else ""
    scheme = _SCHEMES.get(text.partition("://")[0].lower()) if "://" in text else None
    if scheme and (url := _URL.fullmatch(text)) and (url[2] or url[3]):
        return (url[2] or "localhost") + (url[3] or f":{scheme[0]}"), scheme[1]
    if scheme or not 0 < len(text) <= 4096:
        shown = quote(re.sub("//.*@", "//...@", text[:4096]) or address)  # without a password
        raise ValueError(f'invalid address {shown}: give host and port: "localhost:9090"')
    return "localhost" + text if re.fullmatch(r":\d+", text) else text, None


def is_local(target: str) -> bool:
    host = target.rpartition(":")[0].strip("[]")
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host.lower() == "localhost" or target.startswith("unix:")
