"""Generates docs/api.md, the API reference.

Signatures and members are read from the source. They are therefore the same on every version of Python.
"""

from __future__ import annotations

import ast
import inspect
import re
import sys
import textwrap
from dataclasses import is_dataclass
from enum import Enum
from functools import cache
from importlib import import_module
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Iterator

DOCS = Path(__file__).resolve().parents[2] / "docs"

MODULES = {
    "pytest_k8sha": "For tests and checks.",
    "pytest_k8sha.extension": "For packages that [support another system](writing-systems.md).",
}
"""The modules whose ``__all__`` is public."""

HEAD = """\
# API reference

As in Django, the offered API is what this reference lists. Later releases keep it working:

- the [fixtures](#fixtures), [markers](#markers) and [hooks](#hooks) of the plugin;
- the names of [`pytest_k8sha`](#pytest_k8sha) and of [`pytest_k8sha.extension`](#pytest_k8shaextension),
  with the parameters and members below;
- the members that the manual describes for objects that these return, such as `failed` of `cluster.traffic(…)`;
- the [options, settings, environment variables and commands](options.md), and the keys of their `--json` output;
- the [check ids](checks.md), and the [cause codes](writing-checks.md) of findings;
- the file formats: those that [`k8sha schema`](options.md#k8sha-schema) describes, and the files that a run stores.

All other module paths and all message texts are private, and can change in any release. A name is public only if this
reference has it, even without a leading underscore.

`ci/docs` generates this page from the code.
"""

EXAMPLE = re.compile(r"::\n((?:\n+ {4}.*)+)")
"""An example in a docstring: the indented lines after two colons and a blank line."""

WIDTH = 80
"""A longer signature has one parameter on each line."""

PRIVATE = ":meta private:"
"""Sphinx's mark for a member that other packages need, and that is no part of the API."""

Definition = ast.ClassDef | ast.FunctionDef | ast.Assign | ast.AnnAssign


def offered() -> list[tuple[str, str]]:
    """Returns the module and the name of everything that users may import."""
    names = {module: import_module(module).__all__ for module in MODULES}
    return [(module, name) for module in names for name in sorted(names[module], key=str.lower)]


def page() -> str:
    """Returns docs/api.md."""
    imports: dict[tuple[str, int], list[str]] = {}
    for module, name in offered():  # a name that two modules offer is described once
        imports.setdefault((name, id(_value(module, name))), []).append(module)
    sections: dict[str, list[str]] = {
        module: [f"## `{module}`", text] for module, text in MODULES.items()
    }
    for (name, _), modules in imports.items():
        statements = " or ".join(f"`from {module} import {name}`" for module in modules)
        entry = [f"### `{name}`", statements, *_describe(name, _value(modules[0], name))]
        sections[modules[0]].extend(entry)
    blocks = [
        HEAD.rstrip(),
        *_plugin(),
        *(block for section in sections.values() for block in section),
        *_files_of_causes(),
    ]
    return "\n\n".join(block for block in blocks if block) + "\n"


def _value(module: str, name: str) -> Any:
    return getattr(import_module(module), name)


def _plugin() -> Iterator[str]:
    """The sections about fixtures, markers and hooks."""
    from pytest_k8sha.plugin import hookspecs, options
    from pytest_k8sha.plugin.searches.fault_search import SearchSpec

    yield "## Fixtures"
    yield from _fixtures()

    yield "## Markers"
    for marker in options.MARKERS:
        call, _, text = marker.partition("): ")
        yield f"- `@pytest.mark.{call})`: {text}."

    # The first paragraph describes the class, which is private.
    _, _, search_details = (inspect.getdoc(SearchSpec) or "").partition("\n\n")
    yield "### `k8sha_search`"
    yield _text(search_details)

    yield "## Hooks"
    yield "A `conftest.py` or another plugin can implement these."
    yield from _members(_definitions(_source(hookspecs.__name__)))


def _files_of_causes() -> Iterator[str]:
    """The section about the keys that a file of causes has, besides the arguments of `Cause`."""
    from pytest_k8sha.results.problems.cause_table import Cause

    yield "## `causes.toml`"
    yield "Each table is named after a cause. It has the fields of [`Cause`](#cause) except `code`, and these keys:"

    statement, _ = _definition("Cause", Cause)
    for key, (node, text) in _definitions(statement).items():
        if isinstance(node, ast.AnnAssign) and text:
            yield f"- `{key}`<br>\n" + textwrap.indent(_text(text), "    ")


def _fixtures() -> Iterator[str]:
    """One list item for each public fixture, with its type and scope."""
    from pytest_k8sha import plugin
    from pytest_k8sha.plugin import fixtures

    for name, (node, text) in sorted(_definitions(_source(fixtures.__name__)).items()):
        is_public = name in plugin.__all__ and not name.startswith("_")
        if not (is_public and isinstance(node, ast.FunctionDef) and node.returns):
            continue

        returned = re.sub(r"^Iterator\[(.*)\]$", r"\1", ast.unparse(node.returns))
        declared_scope = re.search(r"scope='(\w+)'", ast.unparse(node.decorator_list[0]))
        scope = declared_scope[1] if declared_scope else "function"
        yield f"- `{name}: {returned}`, {scope} scope<br>\n" + textwrap.indent(_text(text), "    ")


def _describe(name: str, value: Any) -> list[str]:
    """The signature, the docstring and the members of one name."""
    if inspect.ismodule(value):
        definitions = _definitions(_source(value.__name__))
        return [_text(inspect.getdoc(value) or ""), *_members(definitions, prefix=f"{name}.")]
    node, text = _definition(name, value)
    if isinstance(node, ast.FunctionDef):
        return [_code(f"def {name}", _parameters(node), f"{_returns(node)}: ..."), _text(text)]
    if not isinstance(node, ast.ClassDef):
        declaration = (
            f"{name} = {ast.unparse(node.value)}"
            if isinstance(node, ast.Assign)
            else _member(name, node)
        )
        return [f"`{textwrap.shorten(declaration, 2 * WIDTH, placeholder=' …')}`", _text(text)]
    members: dict[str, tuple[Definition, str]] = {}
    for base in reversed(value.__mro__):
        if base.__module__.startswith("pytest_k8sha"):
            members |= _class_members(_definition(base.__name__, base)[0], members)
    public = {other for _, other in offered()}
    bases = [
        b.__name__
        for b in value.__bases__
        if b.__name__ in public or not b.__module__.startswith("pytest_k8sha")
    ]
    header = f"class {name}({', '.join(bases)})".replace("(object)", "").replace("()", "")
    if is_dataclass(value):
        header = f"@dataclass\n{header}"
    constructor, about_constructor = members.get("__init__", members.get("__new__", (None, "")))
    if isinstance(constructor, ast.FunctionDef) and PRIVATE not in about_constructor:
        signature = _code(
            f"{header}:\n    def {constructor.name}", _parameters(constructor), ": ..."
        )
    else:
        signature = f"```python\n{header}: ...\n```"
    # The order of fields and of levels has a meaning.
    if not (is_dataclass(value) or issubclass(value, Enum | tuple)):
        members = dict(sorted(members.items()))
    return [signature, _text(text), *_members(members)]


@cache
def _source(module: str) -> ast.Module:
    return ast.parse(Path(str(import_module(module).__file__)).read_text())


def _definition(name: str, value: Any) -> tuple[Definition, str]:
    """Returns the statement that defines a value, and its docstring."""
    module = getattr(value, "__module__", None) or ""
    own_name = getattr(value, "__name__", name)
    if module.startswith("pytest_k8sha") and own_name in (found := _definitions(_source(module))):
        return found[own_name]
    for module in sorted(sys.modules):  # a constant or a type alias does not know its module
        holds = (
            module.startswith("pytest_k8sha.") and vars(sys.modules[module]).get(name, ...) is value
        )
        if holds and name in (found := _definitions(_source(module))):
            return found[name]
    raise SystemExit(f"ci/generators/api.py cannot find the definition of {name}")


def _definitions(scope: ast.Module | Definition) -> dict[str, tuple[Definition, str]]:
    """Maps each name that a module or a class defines to its statement and its docstring."""
    found: dict[str, tuple[Definition, str]] = {}
    for node, following in pairwise([*getattr(scope, "body", ()), None]):
        if isinstance(node, ast.ClassDef | ast.FunctionDef):
            if not any(
                ast.unparse(decorator).endswith(".setter") for decorator in node.decorator_list
            ):
                found[node.name] = node, ast.get_docstring(node) or ""
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            target = node.targets[0] if isinstance(node, ast.Assign) else node.target
            text = ""
            if isinstance(following, ast.Expr) and isinstance(following.value, ast.Constant):
                text = inspect.cleandoc(str(following.value.value))
            for name in target.elts if isinstance(target, ast.Tuple) else [target]:
                found[ast.unparse(name)] = node, text
    return found


def _class_members(
    cls: Definition, inherited: dict[str, tuple[Definition, str]]
) -> dict[str, tuple[Definition, str]]:
    """The members in the body of a class, after the attributes that its constructor sets."""
    members = _definitions(cls)
    assigned = _definitions(members["__init__"][0]) if "__init__" in members else {}
    attributes = {
        name[5:]: member for name, member in assigned.items() if re.fullmatch(r"self\.\w+", name)
    }
    return {
        name: (node, text or inherited.get(name, (node, ""))[1])
        for name, (node, text) in (attributes | members).items()
    }


def _members(members: dict[str, tuple[Definition, str]], prefix: str = "") -> Iterator[str]:
    """One list item for each public member."""
    for name, (node, text) in members.items():
        if (name.startswith("_") and name != "__call__") or PRIVATE in text:
            continue
        item = f"- `{prefix}{_member(name, node)}`"
        if text:
            item += "<br>\n" + textwrap.indent(_text(text), "    ")
        yield item


def _member(name: str, node: Definition) -> str:
    """The declaration of a member on one line."""
    if isinstance(node, ast.ClassDef):
        fields = [
            _member(key, field)
            for key, (field, _) in _definitions(node).items()
            if isinstance(field, ast.AnnAssign)
        ]
        return f"{name}({', '.join(fields)})"
    if isinstance(node, ast.FunctionDef):
        if any(ast.unparse(decorator).endswith("property") for decorator in node.decorator_list):
            return name + _returns(node).replace(" ->", ":", 1)
        parameters = [
            parameter for parameter in _parameters(node) if parameter not in {"self", "cls"}
        ]
        return f"{name}({', '.join(parameters)}){_returns(node)}"
    if isinstance(node, ast.Assign):
        return (
            f"{name} = {ast.unparse(node.value)}" if isinstance(node.value, ast.Constant) else name
        )
    declaration = f"{name}: {ast.unparse(node.annotation)}"
    if node.value is None or isinstance(node.target, ast.Attribute):
        return declaration
    default = ast.unparse(node.value)
    return f"{declaration} = {'...' if '(' in default.removeprefix('()') else default}"


def _parameters(function: ast.FunctionDef) -> list[str]:
    """The parameters as they are written, with ``*`` before those that are keyword-only."""
    args = function.args
    positional = [*args.posonlyargs, *args.args]
    defaults = [None] * (len(positional) - len(args.defaults)) + args.defaults

    def written(parameter: ast.arg, default: ast.expr | None) -> str:
        return ast.unparse(parameter) + (f" = {ast.unparse(default)}" if default else "")

    parameters = list(map(written, positional, defaults, strict=True))
    if args.posonlyargs:
        parameters.insert(len(args.posonlyargs), "/")
    if args.vararg:
        parameters.append(f"*{ast.unparse(args.vararg)}")
    elif args.kwonlyargs:
        parameters.append("*")
    parameters += map(written, args.kwonlyargs, args.kw_defaults, strict=True)
    if args.kwarg:
        parameters.append(f"**{ast.unparse(args.kwarg)}")
    return parameters


def _returns(function: ast.FunctionDef) -> str:
    returned = ast.unparse(function.returns) if function.returns else "None"
    if any(
        ast.unparse(decorator).endswith("contextmanager") for decorator in function.decorator_list
    ):
        returned = re.sub(r"^(Iterator|Generator)", "ContextManager", returned)
    return f" -> {returned}"


def _code(start: str, parameters: list[str], end: str) -> str:
    """A signature as a block of code."""
    last = start.rpartition("\n")[2]
    listed = ", ".join(parameters)
    if len(last + listed + end) > WIDTH:
        margin = " " * (len(last) - len(last.lstrip()))
        listed = "".join(f"\n{margin}    {parameter}," for parameter in parameters) + f"\n{margin}"
    return f"```python\n{start}({listed}){end}\n```"


def _text(docstring: str) -> str:
    """A docstring as Markdown. Paths of public names and of pages become links."""
    public = {name for _, name in offered()}

    def name_link(match: re.Match[str]) -> str:
        return f"[`{match[1]}`](#{match[1].lower()})" if match[1] in public else match[0]

    def page_link(match: re.Match[str]) -> str:
        return (
            f"[{match[1].replace('-', ' ')}]({match[1]}.md)"
            if (DOCS / f"{match[1]}.md").exists()
            else match[0]
        )

    text = re.sub(r"(?<!`)`pytest_k8sha\.(?:\w+\.)*(\w+)`", name_link, docstring)
    text = re.sub(r"`?docs/([\w-]+)\.md`?", page_link, text)
    return EXAMPLE.sub(_fenced, text)


def _fenced(example: re.Match[str]) -> str:
    """An example of a docstring as a block of Python."""
    code = textwrap.dedent(example[1]).strip("\n")
    return f":\n\n```python\n{code}\n```"
