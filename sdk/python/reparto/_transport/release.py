"""The one name that the SDK needs of a balancer, which ignores the fields that it does not know."""

from collections.abc import Container

from .._errors import Code, NoVerdict

#: A balancer of this release or a later one announces it, unless an older one shares its store.
RELEASE = "0.14"

GET_SERVER_INFO = "AdminService/GetServerInfo"


def refusal(address: str, features: Container[str]) -> NoVerdict | None:
    """Return the error for a balancer that announces these names, if it is too old."""
    if RELEASE in features:
        return None
    message = (
        f"the balancer at {address} is older than {RELEASE}, or shares its store with one that is: "
        "upgrade the balancers first"
    )
    return NoVerdict(Code.UNIMPLEMENTED, "FEATURE_MISSING", message, metadata={"feature": RELEASE})


def is_refusal(error: NoVerdict) -> bool:
    """Report whether the error is that of `refusal`, which an upgrade of the balancers ends."""
    return error.reason == "FEATURE_MISSING" and error.metadata.get("feature") == RELEASE
