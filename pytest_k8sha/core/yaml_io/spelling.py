"""Reads ``no``, ``1.30`` and ``010`` as the field's type requires. YAML 1.1 makes them false, 1.3 and 8, and pydantic
would accept false as 0 and 1.3 as "1.3"."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping
from typing import Any

from pydantic import ValidationError

from pytest_k8sha.core.yaml_io.values import Lines


def restore(lines: Mapping[int, Any], validate: Callable[[], object]) -> None:
    """Changes the parsed document in place: such a scalar becomes the string in the file wherever its field does not
    have the type that YAML chose. Fields of any type, such as those of embedded manifests, keep YAML's value.

    ``validate`` validates the document. It is called once, with a placeholder for each such scalar, and pydantic's
    errors for the placeholders tell the types of the fields.
    """
    if not isinstance(lines, Lines):
        return
    _restore_keys(lines)
    scalars = [(container, key, container[key], text, object()) for container, key, text in lines.values_as_written]
    if not scalars:
        return
    for container, key, _, _, placeholder in scalars:
        container[key] = placeholder
    expected: dict[int, set[str]] = defaultdict(set)
    try:
        validate()
    except ValidationError as error:
        for detail in error.errors():
            expected[id(detail["input"])].add(detail["type"].removesuffix("_type"))
    except Exception:  # noqa: BLE001, S110 - a validator failed otherwise; the real validation follows and reports it
        pass
    finally:
        for container, key, value, text, placeholder in scalars:
            container[key] = text if _is_misread(value, text, expected[id(placeholder)]) else value


def _restore_keys(lines: Lines) -> None:
    names = {(id(mapping), key): text for mapping, key, text in lines.keys_as_written}
    for mapping in {id(mapping): mapping for mapping, _, _ in lines.keys_as_written}.values():
        for keyed in (mapping, lines.get(id(mapping), {})):
            items = [(names.get((id(mapping), key), key), value) for key, value in keyed.items()]
            keyed.clear()
            keyed.update(items)
    lines.values_as_written = [
        (container, names.get((id(container), key), key), text) for container, key, text in lines.values_as_written
    ]
    lines.keys_as_written = []


def _is_misread(value: object, text: str, types: set[str]) -> bool:
    numeric = not types.isdisjoint({"int", "float"})
    if isinstance(value, bool):
        return "bool" not in types and (numeric or not types.isdisjoint({"string", "path"}))
    if numeric:
        return isinstance(value, int) and text.lstrip("+-").isdigit() and int(text) != value  # octal
    return not types.isdisjoint({"string", "path"})
