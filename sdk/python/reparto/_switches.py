"""Reads options that are on or off. Settings often take them from the environment, as text."""

from ._text import quote

_ON = {"1", "t", "true", "y", "yes", "on"}
_OFF = {"", "0", "f", "false", "n", "no", "off"}


def is_on(name: str, value: object) -> bool:
    """Return the truth of an option, or raise ValueError for a text that has none."""
    if not isinstance(value, str):
        return bool(value)
    word = value.strip().lower()
    if word not in _ON | _OFF:
        raise ValueError(f"invalid {name} {quote(value)}: give true or false")
    return word in _ON
