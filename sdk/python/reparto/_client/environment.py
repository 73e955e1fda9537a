"""The variables by which the command line finds a balancer, for programs that name none."""

import os
from typing import NamedTuple

from .._switches import is_on
from .._transport.endpoint import TLS, Endpoint
from .options import ClientOptions


class _Default(str):
    """Differs from the same address as an argument."""


DEFAULT_ADDRESS: str = _Default("localhost:9090")


class Access(NamedTuple):
    """A balancer's address with its credentials."""

    address: str
    options: ClientOptions
    endpoint: Endpoint


class Destination:
    """Where a client or a worker connects. It raises as `complete` and `Endpoint` do.

    An object of a module is made at the import, often before the program loads its variables. So
    they are read again, unless they have named a balancer already: a program may set them for each
    of its objects in turn.
    """

    def __init__(self, address: str, given: ClientOptions) -> None:
        self._address, self._given = address, given
        #: Neither the program nor the variables had named a balancer.
        self.is_open = address is DEFAULT_ADDRESS and not _text("BALANCER")
        self._first = self._read()

    def current(self) -> Access:
        return self._read() if self.is_open and _text("BALANCER") else self._first

    def _read(self) -> Access:
        address, options = complete(self._address, self._given)
        return Access(address, options, endpoint(address, options))


def complete(address: str, given: ClientOptions) -> tuple[str, ClientOptions]:
    """Fill in the variables if there is no address. Raise ValueError for an invalid one.

    An address of the program's own gets nothing: the token may be meant for another balancer.
    """
    if address is not DEFAULT_ADDRESS:
        return address, given
    options = given.copy()
    if not given.get("token") and not given.get("token_file"):
        options["token_file"] = _text("TOKEN_FILE")
        options["token"] = None if options["token_file"] else _text("TOKEN")
    if given.get("tls") in (None, False, True, ""):  # an invalid value is for Endpoint to refuse
        tls = TLS(_text("TLS_CA"), _text("TLS_CERT"), _text("TLS_KEY"), _text("TLS_SERVER_NAME"))
        options["tls"] = tls if tls != TLS() else given.get("tls") or _flag("TLS")
    options["insecure"] = given.get("insecure") or _flag("INSECURE")
    address = (_text("BALANCER") or "localhost:9090").strip()
    if len(address.splitlines()) > 1:
        raise ValueError("REPARTO_BALANCER names several balancers: give one, or pass an address")
    return address, options


def endpoint(address: str, options: ClientOptions) -> Endpoint:
    return Endpoint(
        address,
        tls=options.get("tls", False),
        token=options.get("token"),
        token_file=options.get("token_file"),
        insecure=is_on("insecure", options.get("insecure")),
    )


def _text(name: str) -> str | None:
    return os.environ.get(f"REPARTO_{name}") or None


def _flag(name: str) -> bool:
    return is_on(f"REPARTO_{name}", _text(name))
