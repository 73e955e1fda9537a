"""The models of Pydantic 1 and 2, which write and read their JSON themselves."""

import contextlib
import functools
import inspect
import json
import sys
from collections.abc import Callable
from typing import Any, get_args

from .model_input import readable
from .outlines import Outline, outline_of


def _is_model(kind: Any) -> bool:
    """Report whether a class has Pydantic's methods. It need not be derived from BaseModel."""
    return any(hasattr(kind, name) for name in ("model_dump", "model_validate_json", "parse_raw"))


is_model: Callable[[Any], bool] = functools.lru_cache(maxsize=1024)(_is_model)


def dump(model: Any) -> Any:
    """Unlike `model_dump_json`, it keeps an infinite float, and obeys a `model_dump` of yours."""
    if hasattr(model, "model_dump"):
        return model.model_dump(mode="json", by_alias=True)
    return json.loads(model.json(by_alias=True))


@functools.lru_cache(maxsize=1024)
def has_core(kind: Any) -> bool:
    """Report whether a model is of Pydantic 2, and its `model_dump` returns only JSON's classes."""
    dump = getattr(kind, "model_dump", None)
    return hasattr(kind, "__pydantic_core_schema__") and not _is_the_programs(dump)


def json_of(kind: Any, value: object) -> bytes:
    """Write JSON's own classes with the library that a model uses itself."""
    if has_core(kind):
        return bytes(sys.modules["pydantic_core"].to_json(value))
    return json.dumps(value).encode()


def load(kind: Any, data: bytes) -> Any:
    parse = getattr(kind, "model_validate_json", None) or kind.parse_raw
    outline = outline_of(kind)
    if outline.reads_what_it_writes:
        return parse(data.decode("utf-8-sig"))
    value = json.loads(data)
    convert = functools.partial(readable, outline, value)
    try:
        return _load_converted(parse, outline, value, convert)
    except Exception:
        # Pydantic does not validate defaults, so a validator may fail on a default of None.
        if convert(omits_none=True) == convert():
            raise
    return _load_converted(parse, outline, value, functools.partial(convert, omits_none=True))


def _load_converted(
    parse: Callable[[str], Any], outline: Outline, value: object, convert: Callable[..., Any]
) -> Any:
    whole = convert()
    if outline.prepares_input and whole != value:
        # The program's validators may convert the written form themselves, and may raise anything.
        moved = convert(only_keys=True)
        forms = moved, value, convert(only_keys=True, skips_plain=True), convert(skips_plain=True)
        for text in dict.fromkeys(map(json.dumps, forms)):
            with contextlib.suppress(Exception):
                model = parse(text)
                if _agrees(dump(model), value):
                    return model
        with contextlib.suppress(Exception):
            return parse(json.dumps(moved))
    return parse(json.dumps(whole))


def _agrees(dumped: object, sent: object) -> bool:
    """Report whether `dumped` has all that was sent. It may have further fields, with defaults."""
    if isinstance(dumped, dict) and isinstance(sent, dict):
        return all(key in dumped and _agrees(dumped[key], item) for key, item in sent.items())
    if isinstance(dumped, list) and isinstance(sent, list):
        return len(dumped) == len(sent) and all(map(_agrees, dumped, sent))
    return dumped == sent


def revalidated(value: Any) -> Any:
    """Validate the models in a value again. Pydantic skips that for defaults and assignments."""
    if type(value) in (list, tuple):
        return type(value)(map(revalidated, value))
    if type(value) is dict:
        return {key: revalidated(item) for key, item in value.items()}
    kind: Any = type(value)
    if not is_model(kind):
        return value
    found = {name: revalidated(item) for name, item in values(value).items()}
    if getattr(kind, "__pydantic_root_model__", False):
        return kind(found["root"])
    described = declared(kind).items()
    keys = {name: getattr(field, "serialization_alias", field.alias) for name, field in described}
    written = {keys.get(name) or name: item for name, item in found.items()}
    outline = outline_of(kind)
    if outline.reads_what_it_writes:
        return kind(**written)
    return kind(**readable(outline, written, only_keys=True, omits_none=True))


def declared(kind: Any) -> dict[str, Any]:
    """Return Pydantic's description of each field of a model, by name."""
    return getattr(kind, "model_fields" if hasattr(kind, "model_fields") else "__fields__", {})


def computed(kind: Any) -> list[str]:
    """Return the keys that a model writes but does not read."""
    return [f.alias or name for name, f in getattr(kind, "model_computed_fields", {}).items()]


@functools.lru_cache(maxsize=4096)
def has_own_form(kind: Any, name: str) -> bool:
    """Report whether the program has said how a field is written, or that it is left out."""
    field = (getattr(kind, "__pydantic_fields__", None) or declared(kind)).get(name)
    info = getattr(field, "field_info", field)
    if getattr(info, "exclude", None) or getattr(info, "exclude_if", None):
        return True
    methods = (getattr(kind, method, None) for method in ("model_dump", "json", "dict"))
    if is_model(kind) and any(inspect.isfunction(m) and _is_the_programs(m) for m in methods):
        return True
    if not (decorators := getattr(kind, "__pydantic_decorators__", None)):
        return False
    named = {each for found in decorators.field_serializers.values() for each in found.info.fields}
    parts = [getattr(field, "annotation", None), *getattr(field, "metadata", ())]
    return bool(decorators.model_serializers or named & {name, "*"}) or _has_serializer(parts)


def encoded_types(kind: Any) -> tuple[type, ...]:
    """Return the classes for which a model has `json_encoders`."""
    if hasattr(kind, "model_config"):
        encoders = kind.model_config.get("json_encoders")
    else:
        encoders = getattr(getattr(kind, "__config__", None), "json_encoders", None)
    return tuple(each for each in encoders or () if isinstance(each, type))


def _has_serializer(parts: list[Any]) -> bool:
    """Look for one in the parts of an annotation, but not in the models that it names."""
    seen = {}
    while parts:
        if id(part := parts.pop()) in seen or isinstance(part, type) and is_model(part):
            continue
        seen[id(part)] = part
        schema = getattr(part, "__get_pydantic_core_schema__", None)
        if type(part).__name__ in ("PlainSerializer", "WrapSerializer"):
            return True
        if schema and _is_the_programs(schema):
            return True
        parts += [*get_args(part), getattr(part, "__value__", None)]
    return False


def _is_the_programs(function: Any) -> bool:
    return not str(getattr(function, "__module__", "")).startswith(("pydantic", "sqlmodel"))


def fields(kind: Any) -> dict[str, Any]:
    """Return the annotation for each key of a model's JSON."""
    if hasattr(kind, "model_fields"):
        return {field.alias or name: field.annotation for name, field in kind.model_fields.items()}
    return {field.alias: field.outer_type_ for field in getattr(kind, "__fields__", {}).values()}


def has_checks(kind: Any) -> bool:
    """Report whether a model or a dataclass may refuse values that its annotations allow."""
    if decorators := getattr(kind, "__pydantic_decorators__", None):
        constrained = any(each.metadata for each in getattr(kind, "model_fields", {}).values())
        return bool(constrained or decorators.field_validators or decorators.model_validators)
    names = "__post_init__", "__validators__", "__pre_root_validators__", "__post_root_validators__"
    return any(getattr(kind, name, None) for name in names)


def sole_aliases(kind: Any) -> dict[str, str]:
    """Return the aliases of the fields that a dataclass of Pydantic does not take by name."""
    if model := getattr(kind, "__pydantic_model__", None):
        by_name = model.__config__.allow_population_by_field_name
        aliases = {name: each.alias for name, each in model.__fields__.items()}
    else:
        config = getattr(kind, "__pydantic_config__", {})
        by_name = config.get("populate_by_name") or config.get("validate_by_name")
        described = getattr(kind, "__pydantic_fields__", {}).items()
        aliases = {name: str(each.validation_alias or name) for name, each in described}
    return {name: alias for name, alias in aliases.items() if alias != name and not by_name}


def values(model: Any) -> dict[str, Any]:
    """Return the values of a model's fields, including extra ones."""
    if not hasattr(model, "model_dump"):
        return dict(model)
    kind: Any = type(model)
    found = {name: getattr(model, name) for name in _field_names(kind)}
    if extra := model.model_extra:
        found |= {key: item for key, item in extra.items() if key not in computed(kind)}
    return found


@functools.lru_cache(maxsize=1024)
def _field_names(kind: Any) -> tuple[str, ...]:
    return tuple(kind.model_fields)
