"""Gives the tests, and the programs that they start, the same surroundings on every machine.

REPARTO_TEST_KEEP names further variables that stay as they are, separated by commas.
"""

import atexit
import fnmatch
import locale
import os
import re
import resource
import shutil
import signal
import site
import sys
import tempfile
import time
from pathlib import Path

#: The variables that tests get from the user.
INHERITED = """
    REPARTO_TEST_* REPARTO_BALANCER_BINARY REPARTO_OUTBOX_BINARY PYTEST_* COVERAGE_* COV_CORE_*
    PATH PWD USER LOGNAME LD_LIBRARY_PATH DYLD_* NIX_*
    PYTHONHOME PYTHONPATH PYTHONNOUSERSITE PYTHONDONTWRITEBYTECODE VIRTUAL_ENV CONDA_PREFIX PYENV_*
""".split()

#: Is set in a process whose surroundings are ready. A child that imports the tests' modules keeps
#: what its test has given it.
READY = "REPARTO_TEST_SURROUNDINGS"

#: A path that needs no quotes, and leaves room for the name of a Unix socket.
PLAIN_PATH = re.compile(r"/[A-Za-z0-9/._-]{0,50}")


def prepare() -> None:
    """Change this process. conftest.py calls it, so a test needs no call of its own."""
    if READY in os.environ:
        return
    known = {
        READY: "1",
        "LANG": "en_US.UTF-8" if sys.platform == "darwin" else "C.UTF-8",
        "TERM": "xterm",
        "TZ": "UTC",
        "AWS_EC2_METADATA_DISABLED": "true",
        # The checkout may belong to another user. Git's exception for that is in the user's home.
        "GIT_CONFIG_COUNT": "1",
        "GIT_CONFIG_KEY_0": "safe.directory",
        "GIT_CONFIG_VALUE_0": "*",
        "PYTHONUSERBASE": site.getuserbase(),  # it would move with the home directory
        "TMPDIR": choose_temporary_directory(),
    }
    known["HOME"] = make_home(known["TMPDIR"])
    replace_variables(known)
    reset_process()


def replace_variables(known: dict[str, str]) -> None:
    kept = os.environ.get("REPARTO_TEST_KEEP", "").split(",")
    for name in list(os.environ):
        if not matches(name, INHERITED + kept):
            del os.environ[name]
    os.environ.update({name: value for name, value in known.items() if not matches(name, kept)})


def matches(name: str, patterns: list[str]) -> bool:
    return any(fnmatch.fnmatchcase(name.upper(), pattern.upper()) for pattern in patterns)


def choose_temporary_directory() -> str:
    own = tempfile.gettempdir()
    # Under root, servers run as other users.
    directories = [Path(own), *Path(own).parents]
    servers_can_enter = os.getuid() != 0 or all(d.stat().st_mode & 0o001 for d in directories)
    suits = PLAIN_PATH.fullmatch(own) and servers_can_enter
    return own if suits or not os.access("/tmp", os.W_OK) else "/tmp"


def make_home(parent: str) -> str:
    """Return an empty directory, so that no program reads the user's configuration."""
    home, owner = tempfile.mkdtemp(prefix="reparto-home-", dir=parent), os.getpid()

    @atexit.register
    def remove() -> None:
        if os.getpid() == owner:  # tests fork
            shutil.rmtree(home, ignore_errors=True)

    return home


def reset_process() -> None:
    tempfile.tempdir = None
    time.tzset()
    if os.environ.get("LANG") in ("C.UTF-8", "en_US.UTF-8"):
        locale.setlocale(locale.LC_CTYPE, "")  # it decides the default encoding of files
    os.umask(0o022)

    # A child inherits that a signal is ignored, as under nohup or after & in a script, but it gets
    # the default for a signal that is caught. The tests still survive a hangup.
    for number in signal.SIGHUP, signal.SIGQUIT, signal.SIGTERM:
        if signal.getsignal(number) == signal.SIG_IGN:
            signal.signal(number, lambda *_: None)
    if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)

    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    most = 10_240  # macOS allows no more
    wanted = most if hard == resource.RLIM_INFINITY else min(most, hard)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
