"""Converts the JSON that a Pydantic model writes to the JSON that the same model accepts.

The two can differ. A model writes a field with an `AliasPath` under the field's name, and not at
that path. It writes a `Json` field as a parsed value, and not as a string. And it writes computed
fields, which it may forbid as input.

The SDK converts the JSON when it reads a value. Converting it when writing could break other
programs that rely on Pydantic's usual output. JSON that already has the accepted form stays as it
is.
"""

import json
from dataclasses import dataclass, replace
from typing import Any

from . import outlines
from .outlines import ANY, Field, Outline, Path, Schema

_ABSENT = object()
_SCALARS = "str", "int", "float", "bool", "none", "bytes", "decimal", "uuid", "date", "datetime"
# To choose the member of a union that fits a value best, `_Walk` gives each member penalty points.
# A wrong type costs this many points, and an unknown or missing key costs 1.
_WRONG_TYPE = 1000


def readable(
    outline: Outline,
    value: Any,
    *,
    only_keys: bool = False,
    skips_plain: bool = False,
    omits_none: bool = False,
) -> Any:
    """Convert the JSON that a Pydantic model has written to the form that it accepts as input.

    The conversion moves fields to their input aliases, encodes `Json` fields as strings, and drops
    computed fields if the model forbids them as input. With `only_keys`, it only moves the fields.
    Set `only_keys` if the model's own validators might handle the `Json` and computed fields.
    With `skips_plain`, plain validators get their input unchanged. With `omits_none`, a field is
    dropped instead of moved if its value and its default are None.
    """
    walk = _Walk(outline, only_keys=only_keys, skips_plain=skips_plain, omits_none=omits_none)
    return walk.convert(outline.root, value, {})


def with_quoted_strings(outline: Outline, dumped: Any) -> Any:
    """Make sure that a string in a Pydantic `Json` field is still a string when it is read back.

    The reader parses the string if it is valid JSON, and so would turn "1" into the number 1. This
    function therefore encodes each string that is valid JSON once more: "1" becomes '"1"'.
    """
    return _Walk(outline, writing=True).convert(outline.root, dumped, {})


@dataclass
class _Walk:
    """One traversal of a JSON value along its schema, which builds a converted copy."""

    outline: Outline
    only_keys: bool = False
    skips_plain: bool = False
    omits_none: bool = False
    writing: bool = False
    #: A score of how badly the value fits the schema. In a union, the lowest score wins.
    misfits: int = 0

    def convert(self, schema: Schema, value: Any, config: Schema) -> Any:
        kind, config = schema["type"], schema.get("config", config)
        if kind == "nullable" and value is None:
            return None
        if kind == outlines.PLAIN and (self.skips_plain or self.writing):
            return value
        if kind == "json":
            return self._json(schema.get("schema") or ANY, value, config)
        if inner := self.outline.within(schema):
            return self.convert(inner, value, config)
        if members := outlines.members_of(schema):
            return self._union(members, value, config)
        if kind in outlines.RECORDS and self._fits(isinstance(value, dict)):
            return self._record(schema, value, config)
        if kind == "dict" and self._fits(isinstance(value, dict)):
            each = schema.get("values_schema", ANY)
            return {key: self.convert(each, item, config) for key, item in value.items()}
        items = outlines.items_of(schema)
        if items and self._fits(isinstance(value, list)):
            last = len(items) - 1
            return [self.convert(items[min(i, last)], item, config) for i, item in enumerate(value)]
        if kind in _SCALARS:
            self._fits(not isinstance(value, (dict, list)))
        return value

    def _fits(self, fits: bool) -> bool:
        self.misfits += 0 if fits else _WRONG_TYPE
        return fits

    def _json(self, content: Schema, value: Any, config: Schema) -> Any:
        if isinstance(value, str) and _is_json(value):
            return json.dumps(value) if self.writing else value
        converted = self.convert(content, value, config)
        return converted if self.writing or self.only_keys else json.dumps(converted)

    def _union(self, members: list[Schema], value: Any, config: Schema) -> Any:
        """Convert the value for the member of the union that it fits best.

        In a tie, prefer a member for which the value needs no change.
        """
        tries = []
        for member in members:
            walk = replace(self, misfits=0)
            converted = walk.convert(member, value, config)
            tries.append((walk.misfits, converted != value, converted))
        misfits, _, best = min(tries, key=lambda each: each[:2])
        self.misfits += misfits
        return best

    def _record(self, schema: Schema, value: dict[str, Any], config: Schema) -> Any:
        fields = [_configured(field, config) for field in self.outline.fields(schema)]
        if not self._fits(all(_has_tag(field, value) for field in fields)):
            return value
        computed = outlines.computed_keys(schema)
        read = {str(path[0]) for field in fields for path in field.paths}
        written = {field.written for field in fields}
        unread = set() if self.writing else value.keys() - read
        self.misfits += len(value.keys() - read - computed - written)
        result, misplaced = dict(value), []
        for field in fields:
            found = self._find(field, value, config)
            if found is None:
                self.misfits += field.written not in value
                misplaced += [field] if _may_move(field, fields, value) else []
                continue
            # A field is shadowed if its input alias equals the output key of a different field. The
            # model would then read that other field's value, and ignore this field's own.
            is_shadowed = found[0] in written and field.written in unread
            if is_shadowed and value[field.written] == _at(value, found):
                result.pop(field.written, None)
            elif is_shadowed and found != field.paths[0]:
                misplaced.append(field)
            elif len(found) == 1:
                key = str(found[0])
                result[key] = self.convert(field.schema, value[key], config)
        if outlines.forbids_extra(config) and not (self.writing or self.only_keys):
            result = {key: item for key, item in result.items() if key not in computed - read}
        return self._move(misplaced, result, config) if misplaced else result

    def _find(self, field: Field, value: dict[str, Any], config: Schema) -> Path | None:
        """Return the path at which Pydantic will find this field in `value`, or None.

        A path can exist by accident. Say that the field `a: list[int]` has `AliasPath("a", 0)`, and
        was written as {"a": [1, 2]}. The path exists, but leads to 1 instead of the list. So a path
        through the field's own output key counts only if the item at its end has the field's type.
        """
        paths: list[Path] = [(field.written,)] if self.writing else field.paths
        for path in paths:
            item = _at(value, path)
            if item is _ABSENT:
                continue
            if len(path) == 1 or path[0] != field.written:
                return path
            trial = replace(self, misfits=0)
            trial.convert(field.schema, item, config)
            if trial.misfits < _WRONG_TYPE:
                return path
        return None

    def _move(self, fields: list[Field], value: dict[str, Any], config: Schema) -> Any:
        """Return a copy of `value` with these fields moved from output keys to input aliases."""
        moving = {field.written for field in fields}
        root = _Branch((key, item) for key, item in value.items() if key not in moving)
        for field in sorted(fields, key=lambda each: len(each.paths[0])):
            item = value[field.written]
            if item is None and self._omits_none_of(field):
                continue
            item = self.convert(field.schema, item, config)
            for path in field.paths:
                if root.place(path, item):
                    break
        return root.plain()

    def _omits_none_of(self, field: Field) -> bool:
        """Report whether a None is left to the field's default, so that the field arrives unset."""
        if field.schema.get("default", _ABSENT) is not None:
            return False
        return self.omits_none or field.has_alias_paths or not self._may_take_none(field.schema)

    def _may_take_none(self, schema: Schema) -> bool:
        if schema["type"] in ("nullable", "none", "any", *outlines.RAW_VALIDATORS):
            return True
        inner = self.outline.within(schema)
        choices = [inner] if inner else outlines.members_of(schema)
        return None in schema.get("expected", ()) or any(map(self._may_take_none, choices))


class _Branch(dict[Any, Any]):
    """A JSON object or array under construction, into which values are put at nested paths."""

    def place(self, path: Path, item: Any) -> bool:
        """Put `item` at `path`. Return False if the value of another field is in the way."""
        key, rest = path[0], path[1:]
        if not rest:
            return self.setdefault(key, item) is item
        inner = self.setdefault(key, _Branch())
        return isinstance(inner, _Branch) and inner.place(rest, item)

    def plain(self) -> Any:
        items = {k: item.plain() if isinstance(item, _Branch) else item for k, item in self.items()}
        if set(map(type, items)) != {int}:
            return items
        array = [None] * (max(-1, *items) + 1 - min(0, *items))  # an index may be negative
        for index, item in items.items():
            array[index] = item
        return array


def _is_json(text: str) -> bool:
    try:
        json.loads(text)
    except ValueError:
        return False
    return True


def _configured(field: Field, config: Schema) -> Field:
    paths = field.paths if config.get("validate_by_alias", True) else []
    by_name = config.get("validate_by_name") or config.get("populate_by_name")
    return field._replace(paths=[*paths, (field.name,)]) if by_name else field


def _has_tag(field: Field, value: dict[str, Any]) -> bool:
    """Report whether `value` matches this field's `Literal` type, to help choose a union's member.

    For example, {"kind": "dog"} rules out a member with the field `kind: Literal["cat"]`. A field
    of any other type always matches, and so does a field that is missing or None in `value`.
    """
    schema = field.schema["schema"] if field.schema["type"] == "default" else field.schema
    if schema["type"] != "literal" or value.get(field.written) is None:
        return True
    return value[field.written] in [getattr(each, "value", each) for each in schema["expected"]]


def _may_move(field: Field, fields: list[Field], value: dict[str, Any]) -> bool:
    """Report whether a field can be moved from its output key to its input alias.

    The output key must exist in `value`, and no other field may take its input from that key.
    """
    others = (each for each in fields if each is not field)
    paths = (path for each in others for path in each.paths if path[0] == field.written)
    return field.written in value and all(_at(value, path) is _ABSENT for path in paths)


def _at(value: Any, path: Path) -> Any:
    for key in path:
        if not isinstance(value, list if isinstance(key, int) else dict):
            return _ABSENT
        try:
            value = value[key]
        except LookupError:
            return _ABSENT
    return value
