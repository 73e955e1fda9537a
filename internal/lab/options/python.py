"""Prints the generated part of docs/reference/python.md, given the directory of the package.

Options are the keys of each TypedDict, the fields of each exported dataclass that programs pass,
and the keyword-only parameters of exported functions and methods. After them comes each section of
a docstring that has a title. It reads only the source, so Django and the agents need no install.
"""

import ast
import functools
import inspect
import re
import sys
from collections.abc import Iterator
from pathlib import Path

Function = ast.FunctionDef | ast.AsyncFunctionDef
Definition = ast.ClassDef | Function

ROOT = Path(sys.argv[1])
TITLE = re.compile(r"^(.+)\n-{3,}$", re.MULTILINE)
SECTION = re.compile(r"^(?:Args|Attributes):\n((?: +.*\n?)+)", re.MULTILINE)
ENTRY = re.compile(r"^ {4}([\w*]+(?:,\s+[\w*]+)*): (.*(?:\n {8}.*)*)", re.MULTILINE)

undescribed: list[str] = []


@functools.cache
def parse(file: Path) -> ast.Module:
    return ast.parse(file.read_text())


def resolve(file: Path, name: str) -> tuple[Path, Definition] | None:
    """Find the class or function that has this name in a module, also through relative imports."""
    for node in reversed(parse(file).body):  # an implementation follows its overloads
        if isinstance(node, Definition) and node.name == name:
            return file, node
        if isinstance(node, ast.ImportFrom) and node.level and node.module:
            if any(alias.name == name for alias in node.names):
                path = file.parents[node.level - 1].joinpath(*node.module.split("."))
                module = path / "__init__.py" if path.is_dir() else path.with_suffix(".py")
                return resolve(module, name)
    return None


def lineage(file: Path, cls: ast.ClassDef, prefix: str = "") -> Iterator[ast.ClassDef]:
    """Yield a class, and its bases in the package as long as their names have the prefix."""
    yield cls
    for base in cls.bases:
        found = resolve(file, ast.unparse(base).partition("[")[0])
        if found and found[1].name.startswith(prefix):
            yield from lineage(*found, prefix)


def exports(file: Path) -> Iterator[tuple[Path, Definition]]:
    for node in parse(file).body:
        if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "__all__":
            yield from filter(None, (resolve(file, name) for name in ast.literal_eval(node.value)))


def methods(file: Path, cls: ast.ClassDef) -> dict[str, Function]:
    """Return the constructor and public methods of a class, with those of its private bases."""
    owners = list(lineage(file, cls, prefix="_"))
    found = {n.name: n for c in reversed(owners) for n in c.body if isinstance(n, Function)}
    return {name: found[name] for name in sorted(found) if name == "__init__" or name[0] != "_"}


def markdown(text: str) -> str:
    """Convert paragraphs, lists, titles and literal blocks of reStructuredText."""
    text = TITLE.sub(r"## \1", text)
    blocks = []
    for i, part in enumerate(re.split(r"(?<=:):\n\n((?: {4}.*\n*)+)", text)):
        if i % 2:
            blocks.append("```python\n" + inspect.cleandoc("\n" + part) + "\n```")
        else:
            blocks.append(re.sub(r"(?<!\n)\n(?!\n|- ) *", " ", part.strip()))
    return "\n\n".join(filter(None, blocks))


def introduction(node: Definition) -> str:
    return markdown(re.split(r"\n\n\w+:\n ", ast.get_docstring(node) or "")[0])


def item(labels: list[str], description: str) -> str:
    return f"- {', '.join(labels)}: " + re.sub(r"\n(?=.)", "\n  ", markdown(description))


def label(name: str, annotation: ast.expr | None, default: ast.expr | None = None) -> str:
    """Show a default only if it is a literal. The description explains any other."""
    kind = ast.unparse(annotation) if annotation else "Any"
    if isinstance(default, ast.Constant):
        kind += f" = {ast.unparse(default)}"
    return f"**`{name}`** `" + kind.replace("'", '"') + "`"


def described(owner: str, labels: dict[str, str], node: Definition) -> list[str]:
    """Return an item for each entry of Args or Attributes that describes some of these options."""
    items, left = [], dict(labels)
    for names, text in ENTRY.findall("".join(SECTION.findall(ast.get_docstring(node) or ""))):
        shared = [left.pop(name) for name in re.split(r",\s+", names) if name in left]
        if shared:
            items.append(item(shared, text))
    undescribed.extend(f"{owner}: {name}" for name in left)
    return items


def keys(cls: ast.ClassDef) -> list[str]:
    """Return the items of a TypedDict, whose keys are followed by their docstrings."""
    items = []
    for node, following in zip(cls.body, [*cls.body[1:], None], strict=True):
        if isinstance(node, ast.AnnAssign) and isinstance(following, ast.Expr):
            text = inspect.cleandoc(following.value.value)
            items.append(item([label(node.target.id, node.annotation)], text))
        elif isinstance(node, ast.AnnAssign):
            undescribed.append(f"{cls.name}: {node.target.id}")
    return items


def fields(cls: ast.ClassDef) -> dict[str, str]:
    public = [n for n in cls.body if isinstance(n, ast.AnnAssign) and n.target.id[0] != "_"]
    return {n.target.id: label(n.target.id, n.annotation, n.value) for n in public}


def keywords(function: Function) -> dict[str, str]:
    pairs = zip(function.args.kwonlyargs, function.args.kw_defaults, strict=True)
    return {p.arg: label(p.arg, p.annotation, default) for p, default in pairs}


def with_methods(file: Path, name: str, cls: ast.ClassDef, twin: dict[str, Function]) -> list[str]:
    """Return the constructor's items, and a nested list for each method that its twin lacks."""
    items = []
    for method_name, method in methods(file, cls).items():
        labels = keywords(method)
        is_twin = method_name in twin and labels.keys() <= keywords(twin[method_name]).keys()
        is_internal = (ast.get_docstring(method) or "").startswith("Only the SDK makes")
        if not labels or is_twin or is_internal:
            continue
        if method_name == "__init__":
            items += described(name, labels, cls)
        else:
            nested = "\n".join(described(f"{name}.{method_name}", labels, method))
            items.append(f"- `{method_name}(…)`\n" + re.sub(r"(?m)^(?=.)", "  ", nested))
    return items


def typed_dicts() -> Iterator[tuple[str, ast.ClassDef]]:
    for file in sorted(ROOT.rglob("*.py")):
        for cls in parse(file).body:
            if isinstance(cls, ast.ClassDef):
                bases = [ast.unparse(base) for c in lineage(file, cls) for base in c.bases]
                if "TypedDict" in bases:
                    yield "django." * ("django" in file.relative_to(ROOT).parts) + cls.name, cls


def passed_names(api: dict[str, tuple[Path, Definition]]) -> set[str]:
    """Return the names in the types of all parameters and options."""
    nodes: list[ast.AST] = [cls for _, cls in typed_dicts()]
    for file, node in api.values():
        functions = methods(file, node).values() if isinstance(node, ast.ClassDef) else [node]
        nodes += [function.args for function in functions if function.name != "__init__"]
    names: set[str] = set()
    while nodes:
        found = {n.id for n in ast.walk(nodes.pop()) if isinstance(n, ast.Name)} - names
        names |= found
        nodes += [api[name][1] for name in found if name in api and is_dataclass(api[name][1])]
    return names


def is_dataclass(node: Definition) -> bool:
    return any("dataclass" in ast.unparse(decorator) for decorator in node.decorator_list)


def sections(api: dict[str, tuple[Path, Definition]]) -> Iterator[tuple[str, str, list[str]]]:
    """Yield the heading, introduction and items of each type or function with options."""
    for name, cls in typed_dicts():
        bases = [f"`{base.id}`" for base in cls.bases if base.id != "TypedDict"]
        also = f" It also has the keys of {' and '.join(bases)}." if bases else ""
        yield name, introduction(cls) + also, keys(cls)
    passed = passed_names(api)
    for name, (file, node) in api.items():
        if not isinstance(node, ast.ClassDef):
            yield name, "", described(name, keywords(node), node)
        elif is_dataclass(node) and name in passed:
            yield name, introduction(node), described(name, fields(node), node)
        elif not any(cls.name == "RepartoError" for cls in lineage(file, node)):
            twin = api.get(name.replace("Sync", "")) if "Sync" in name else None
            yield name, "", with_methods(file, name, node, methods(*twin) if twin else {})


def main() -> None:
    files = [f.relative_to(ROOT) for f in sorted(ROOT.rglob("*.py"))]
    public = [f for f in files if not re.search(r"(^|/)_(?!_init__)|^v1/", f.as_posix())]
    api, documented = {}, []
    for module in public:
        prefix = "".join(f"{part}." for part in module.with_suffix("").parts if part[0] != "_")
        documented.append(parse(ROOT / module))
        for file, node in exports(ROOT / module):
            api[prefix + node.name] = file, node
            documented.append(node)
            documented += methods(file, node).values() if isinstance(node, ast.ClassDef) else []
    for heading, text, items in sorted(sections(api)):
        if items:
            print("\n" + "\n\n".join(filter(None, [f"## {heading}", text, "\n".join(items)])))
    for text in filter(None, map(ast.get_docstring, documented)):
        title = TITLE.search(text)
        if title:
            print("\n" + markdown(text[title.start() :]))
    if undescribed:
        sys.exit("\n".join(f"{o} has no description: write its docstring" for o in undescribed))


if __name__ == "__main__":
    main()
