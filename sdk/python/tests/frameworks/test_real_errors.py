"""The errors of real libraries, replayed in another process, which may be of release 0.5.0."""

import subprocess
from collections import Counter

import pytest
from conftest import SDK

from .conftest import eventually

COPIED = [
    *("urllib", "urllib-refused", "requests", "requests-refused", "httpx", "httpx-refused"),
    *("grpc", "psycopg", "django-integrity", "django-missing", "django-invalid"),
]
LACKING = ["urllib-body", "httpx-headers"]


def replay(shop, sync, cases, sdks, *, detailed):
    """Return the errors of the tasks, and how often each has called its step."""

    def wait_for(condition):
        for case in cases:
            eventually(lambda id=case: (info := sync.get(id)).done or condition(info))

    for case in cases:
        sync.enqueue("look", detailed, id=case)
    shop.env["PYTHONPATH"] = str(sdks[0])
    first = shop.start("real_errors.py")
    wait_for(lambda info: info.awaited_signals and info.state.name == "SCHEDULED")
    first.terminate()
    first.wait()
    shop.env["PYTHONPATH"] = str(sdks[1])
    shop.start("real_errors.py")
    for case in cases:
        sync.send(case, "go")
    wait_for(lambda info: False)
    calls = Counter((shop.root / "calls").read_text().split())
    return [sync.get(case).error for case in cases], calls


def test_copy_has_what_handlers_read_and_a_step_runs_again_only_for_the_rest(shop, sync, database):
    errors, calls = replay(shop, sync, COPIED + LACKING, [SDK, SDK], detailed=True)
    assert [error for error in errors if error.reason != "DECLINED"] == []
    assert calls == Counter(COPIED + 2 * LACKING)
    assert "Logging error" not in shop.log() and "Exception ignored" not in shop.log()


@pytest.mark.parametrize("deploy", ["forward", "back"])
def test_journal_is_read_across_a_deploy(shop, sync, database, deploy):
    archive = ["git", "-C", SDK, "archive", "--format=zip", "c1290973", "reparto"]
    (release := shop.root / "0.5.0.zip").write_bytes(subprocess.check_output(archive))
    sdks = [release, SDK] if deploy == "forward" else [SDK, release]
    errors, calls = replay(shop, sync, COPIED, sdks, detailed=False)
    assert errors == [None] * len(COPIED) and calls == Counter(COPIED)
