"""Decides which connections bypass an HTTP proxy that the environment names.

The rules are those of Go. Unlike Go, grpcio and urllib send loopback to the proxy too, and grpcio
reads `no_proxy` only in lower case. What they exempt by their own rules stays exempt.
"""

import ipaddress
import os
import re
import ssl
import urllib.request
from typing import Any

_Address = ipaddress.IPv4Address | ipaddress.IPv6Address

#: What may precede the host in a target of gRPC.
_RESOLVER = re.compile(r"^(dns:(//[^/]*/)?|ipv[46]:/*)(?!\d+$)")


def applies_to_grpc() -> bool:
    """Report whether the environment has a proxy that grpcio would use."""
    return any(map(os.environ.get, ("grpc_proxy", "https_proxy", "http_proxy")))


def exempts_target(target: str) -> bool:
    """`target` is one of gRPC. A list of addresses is exempt if each of them is."""
    exemptions = os.environ.get("no_grpc_proxy", _exemptions())  # for grpcio, it replaces them
    addresses = _RESOLVER.sub("", target).split(",")
    return all(_is_exempt(*_split(each, "443"), exemptions) for each in addresses)


def urlopen(request: urllib.request.Request, timeout: float, tls: ssl.SSLContext | None) -> Any:
    """Like that of urllib, with these exemptions."""
    host, port = _split(request.host, "443" if request.type == "https" else "80")
    if not (_is_exempt(host, port, _exemptions()) and urllib.request.getproxies()):
        return urllib.request.urlopen(request, timeout=timeout, context=tls)
    secure = [urllib.request.HTTPSHandler(context=tls)] if tls else []
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}), *secure)
    return direct.open(request, timeout=timeout)


def _exemptions() -> str:
    return ",".join(os.environ.get(name, "") for name in ("NO_PROXY", "no_proxy"))


def _is_exempt(host: str, port: str, exemptions: str) -> bool:
    host = host.lower()
    address = _address(host)
    if host == "localhost" or address and address.is_loopback:
        return True
    return any(_matches(entry.strip(), host, port) for entry in exemptions.lower().split(","))


def _matches(entry: str, host: str, port: str) -> bool:
    """An entry is `*`, a network, or an address or a domain with an optional port."""
    if entry == "*":
        return True
    address = _address(host)
    if "/" in entry:
        try:
            return address is not None and address in ipaddress.ip_network(entry, strict=False)
        except ValueError:
            return False
    name, only_port = _split(entry, port)
    if only_port != port or not name:
        return False
    if address:
        return address == _address(name)
    if name.startswith(("*.", ".")):
        return host.endswith(name.removeprefix("*"))
    return host == name or host.endswith(f".{name}")


def _split(text: str, usual_port: str) -> tuple[str, str]:
    """Return host and port."""
    host, colon, port = text.rpartition(":")
    has_port = colon and port.isdigit() and not _address(text)
    return (host.strip("[]"), port) if has_port else (text.strip("[]"), usual_port)


def _address(host: str) -> _Address | None:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return None
    mapped: _Address | None = getattr(address, "ipv4_mapped", None)
    return mapped or address
