"""A warning that is meant to appear once does so, also if several threads have it."""

import logging
import threading

from reparto._text import warn_once


def test_second_thread_is_silent_while_the_first_one_logs(caplog, monkeypatch):
    other = threading.Thread(target=warn_once, args=["careful"])

    def let_the_other_thread_warn(record):
        if threading.current_thread() is not other:
            other.start()
            other.join()
        return True

    monkeypatch.setattr(logging.getLogger("reparto"), "filters", [let_the_other_thread_warn])
    warn_once.cache_clear()
    warn_once("careful")
    assert caplog.messages.count("careful") == 1
