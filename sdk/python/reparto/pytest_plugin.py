"""Fixtures for pytest, which finds them once this package is installed.

Otherwise write `pytest_plugins = ["reparto.pytest_plugin"]` into conftest.py.
"""

import contextlib
from collections.abc import Iterator

import pytest

from . import _interception
from ._worker.worker import Worker
from .testing import FakeClient, FakeSyncClient

__all__ = ["reparto_client", "reparto_sync_client", "reparto_worker"]


@pytest.hookimpl(hookwrapper=True)  # type: ignore[misc]
def pytest_runtest_protocol(item: pytest.Item) -> Iterator[None]:
    """Also cover a worker that another fixture of the test starts before the fake exists."""
    has_fake = "reparto_client" in getattr(item, "fixturenames", ())
    with _interception.active() if has_fake else contextlib.nullcontext():
        yield


@pytest.fixture
def reparto_worker() -> Worker | list[Worker]:
    """Override this fixture with your worker or a list of them, to let the fakes run tasks."""
    return []


@pytest.fixture
def reparto_client(reparto_worker: Worker | list[Worker]) -> Iterator[FakeClient]:
    """A new `FakeClient`, which also gets the calls of all real clients during the test."""
    fake = FakeClient(*reparto_worker if isinstance(reparto_worker, list) else [reparto_worker])
    with fake.intercept():
        yield fake
        fake._fake.close()


@pytest.fixture
def reparto_sync_client(reparto_client: FakeClient) -> Iterator[FakeSyncClient]:
    """`reparto_client` with methods that block."""
    with FakeSyncClient(reparto_client) as fake:
        yield fake
