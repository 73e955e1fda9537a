"""The errors of real libraries, replayed in another process, and from the journals of 0.5.0."""

from collections import Counter

from conftest import SDK

from .conftest import eventually
from .recording import play_back

COPIED = [
    *("urllib", "urllib-refused", "requests", "requests-refused", "httpx", "httpx-refused"),
    *("grpc", "psycopg", "django-integrity", "django-missing", "django-invalid"),
]
LACKING = ["urllib-body", "httpx-headers"]


def begin(shop, sync, cases):
    """Run the tasks until they wait, in a process that then ends."""
    first = shop.start("real_errors.py")
    for case in cases:
        eventually(lambda id=case: has_stopped(sync.get(id)))
    first.terminate()
    first.wait()


def has_stopped(info):
    return info.done or info.awaited_signals and info.state.name == "SCHEDULED"


def replay(shop, sync, cases):
    """End the tasks in a new process. Return their errors, and the calls of their steps."""
    (shop.root / "calls").touch()
    shop.start("real_errors.py")
    for case in cases:
        sync.send(case, "go")
    for case in cases:
        eventually(lambda id=case: sync.get(id).done)
    calls = Counter((shop.root / "calls").read_text().split())
    return [sync.get(case).error for case in cases], calls


def test_copy_has_what_handlers_read_and_no_step_runs_again_for_the_rest(shop, sync, database):
    for case in COPIED + LACKING:
        sync.enqueue("look", True, id=case)
    begin(shop, sync, COPIED + LACKING)
    errors, calls = replay(shop, sync, COPIED + LACKING)
    reasons = ["DECLINED"] * len(COPIED) + ["STEP_OUTCOME_CHANGED"] * len(LACKING)
    assert [error.reason for error in errors] == reasons
    assert calls == Counter(COPIED + LACKING)
    assert "Logging error" not in shop.log() and "Exception ignored" not in shop.log()


def test_journal_of_an_earlier_release_repeats_no_step(shop, sync, database, balancer):
    for case in COPIED:
        sync.enqueue("look", False, id=case)
    play_back(SDK / "tests/testdata/real-errors-0.5.0.json", balancer.address, "look")
    errors, calls = replay(shop, sync, COPIED)
    assert errors == [None] * len(COPIED) and not calls
