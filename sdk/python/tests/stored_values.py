"""Prints what the SDK on the path stores for values of its own classes.

testdata/stored-0.5.0.json is the output with that release on PYTHONPATH.
"""

import base64
import json
import pickle
import sys

import reparto
from reparto._steps import nested

VALUES = {
    "state": reparto.State.SUCCEEDED,
    "signal": reparto.outbox_signal("order", "paid", id="1"),
    "after": reparto.After("first"),
}


def classes():
    """Return the stored names of all public classes, and of the errors that are not public."""
    found = {getattr(reparto, name) for name in reparto.__all__} - {reparto.Client, reparto.Worker}
    found |= {*reparto.Fail.__subclasses__(), *reparto.NoVerdict.__subclasses__()}
    names = (nested.class_name(each) for each in found if isinstance(each, type))
    return sorted(name for name in names if name.startswith("reparto."))


if __name__ == "__main__":
    stored = {
        "classes": classes(),
        "steps": {name: nested.write(value) for name, value in VALUES.items()},
        "pickle": base64.b64encode(pickle.dumps(VALUES)).decode(),
    }
    json.dump(stored, sys.stdout, indent=1)
    print()
