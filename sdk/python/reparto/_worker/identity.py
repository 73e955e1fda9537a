"""What a balancer keeps when it restarts; see SEVERAL BALANCERS in worker.proto."""

from typing import NamedTuple

from .._errors import Code, NoVerdict
from .._proto.server_info_pb2 import ServerInfo
from .._transport.channels import Channels
from .._transport.endpoint import Endpoint

_TIMEOUT = 5.0


class Identity(NamedTuple):
    store: str
    node: str


async def identify(endpoint: Endpoint) -> Identity:
    """Ask a balancer, or raise NoVerdict if it can't be reached.

    If it refuses, the identity is empty: a proxy may hide AdminService, and the registration
    reports wrong credentials.
    """
    channels, answer = Channels(endpoint), b""
    try:
        answer = await channels.call("/reparto.v1.AdminService/GetServerInfo", b"", _TIMEOUT)
    except NoVerdict as error:
        if error.code in (Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED, Code.CANCELLED):
            raise
    finally:
        channels.close()
    info = ServerInfo.FromString(answer)
    return Identity(info.store, info.node)
