"""Fixtures for pytest, which finds them once this package is installed.

Otherwise write `pytest_plugins = ["reparto.pytest_plugin"]` into conftest.py.
"""

from collections.abc import Iterator

import pytest

from ._worker.worker import Worker
from .testing import FakeClient, FakeSyncClient

__all__ = ["reparto_client", "reparto_sync_client", "reparto_worker"]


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
