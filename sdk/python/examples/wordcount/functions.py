"""What the web server and the worker share: names and types, and no handler."""

from dataclasses import dataclass

from reparto import Function


@dataclass
class Plan:
    """The IDs of the tasks for one upload."""

    parts: list[str]
    report: str


@dataclass
class Report:
    words: int
    most_common: list[tuple[str, int]]


split = Function[str, Plan]("wordcount.split")
count = Function[str, dict[str, int]]("wordcount.count")
merge = Function[None, Report]("wordcount.merge")
digest = Function[None, int]("wordcount.digest")
