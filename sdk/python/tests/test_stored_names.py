"""The names of the SDK's classes are a stored format."""

import base64
import inspect
import json
import pickle
import typing

import pytest
from conftest import SDK, output
from stored_values import VALUES, classes

import reparto
from reparto._steps import nested

RELEASED = json.loads((SDK / "tests/testdata/stored-0.5.0.json").read_text())


def test_classes_are_written_and_found_under_their_released_names():
    assert set(RELEASED["classes"]) <= set(classes())
    for name in RELEASED["classes"]:
        assert nested.class_name(nested.find_class(name)) == name


@pytest.mark.parametrize("name", VALUES)
def test_released_values_are_read(name):
    assert nested.read(RELEASED["steps"][name]) == VALUES[name]
    assert pickle.loads(base64.b64decode(RELEASED["pickle"]))[name] == VALUES[name]


def test_pickle_is_read_before_the_sdk_is_imported(python):
    program = "import base64, pickle, sys; print(pickle.loads(base64.b64decode(sys.argv[1])))"
    assert output(python("-c", program, RELEASED["pickle"])) == f"{VALUES}\n"


def test_references_to_clients_and_workers_are_read():
    assert pickle.loads(b"creparto._client\nClient\n.") is reparto.Client
    assert pickle.loads(b"creparto._worker\nWorker\n.") is reparto.Worker


def test_tools_find_the_source_and_the_types_of_a_class():
    assert "class TaskInfo" in inspect.getsource(reparto.TaskInfo)
    assert typing.get_type_hints(reparto.TaskInfo)["state"] is reparto.State
