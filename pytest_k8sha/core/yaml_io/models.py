"""Loads YAML files into pydantic models.

Use `load` for a file with one model. A loader that collects errors from several steps calls `validate` for each step,
and reports the errors to its `pytest_k8sha.core.yaml_io.documents.Document`.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pydantic import BaseModel, ValidationError

from pytest_k8sha.core import text_files
from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.yaml_io.documents import FieldError, parse, single_mapping
from pytest_k8sha.core.yaml_io.parser import odd_character
from pytest_k8sha.core.yaml_io.values import Lines

_THOUSANDS_OR_FRACTION = re.compile(r"[1-9][0-9]{0,2}\.[0-9]{3}")


@dataclass(frozen=True)
class _AmbiguousNumber:
    """Replaces ``1.000`` in a field for whole numbers, so that its validation fails."""

    text: str

    @property
    def message(self) -> str:
        whole = self.text.partition(".")[0]
        return f"{self.text} is ambiguous; write {self.text.replace('.', '')} or {whole}"


def load[Model: BaseModel](
    path: Path,
    model: type[Model],
    *,
    expected: str = "one mapping is expected",
    further: Callable[[Model], Iterable[FieldError]] = lambda _: (),
) -> Model:
    """Parses the single document of a file into a model. ``further`` adds validation that the schema cannot express.

    Raises `FileProblems` with every validation error, each with its line and field.
    """
    return load_text(text_files.read(path), str(path), model, expected=expected, further=further)


def load_text[Model: BaseModel](
    text: str,
    path: str,
    model: type[Model],
    *,
    expected: str = "one mapping is expected",
    further: Callable[[Model], Iterable[FieldError]] = lambda _: (),
) -> Model:
    """Like `load`, for a string; ``path`` names it in errors. If the model sets ``scalars_as_text``, every value is a
    string, even without quotes."""
    problems: list[FileProblem] = []
    as_text = getattr(model, "scalars_as_text", False)
    documents = parse(text, path, problems, scalars="text" if as_text else "k8sha")
    document = single_mapping(documents, path, problems, expected)
    if problems:
        raise FileProblems(problems)

    instance, errors = validate(
        lambda: model.model_validate(document.data), document.lines, further=further
    )
    document.report_all(errors)
    return document.result(instance)


def message_of(detail: Mapping[str, Any]) -> str:
    """Returns the message for one of pydantic's errors."""
    message = str(detail["msg"]).removeprefix("Value error, ")

    # With a character that only looks like a space or a colon, `key: value` is read as one string.
    wants_mapping = detail["type"] in {"dict_type", "model_type"}
    if wants_mapping and isinstance(detail["input"], str):
        cause = odd_character(detail["input"])
        if cause:
            return f"{message} ({cause})"
    return message


def validate[Model: BaseModel](
    build: Callable[[], Model],
    lines: Mapping[int, Any] | None = None,
    *,
    describe: Callable[[Mapping[str, Any]], str] = message_of,
    further: Callable[[Model], Iterable[FieldError]] = lambda _: (),
) -> tuple[Model | None, list[FieldError]]:
    """Calls ``build``, and returns the model and the errors. The model is None if pydantic rejects the data.

    With the ``lines`` of the parsed data, values such as ``no`` and ``1.30`` are first converted to the type of their
    field (see `restore`). ``describe`` returns the message for one of pydantic's errors.
    """
    restore(lines or {}, build)
    try:
        instance = build()
        return instance, list(further(instance))
    except ValidationError as error:
        return None, errors_of(error, describe)


def errors_of(
    error: ValidationError, describe: Callable[[Mapping[str, Any]], str] = message_of
) -> list[FieldError]:
    """Returns the field and the message of each validation error. An invalid key is reported under its own name."""
    errors: list[FieldError] = []
    for detail in error.errors():
        field = tuple(step for step in detail["loc"] if step != "[key]")
        value = detail["input"]
        message = value.message if isinstance(value, _AmbiguousNumber) else describe(detail)
        errors.append((field, message))
    return errors


def restore(lines: Mapping[int, Any], validate: Callable[[], object]) -> None:
    """Reads ``no``, ``1.30``, ``010`` and ``123`` as the field's type requires. YAML 1.1 makes the first three false,
    1.3 and 8, and pydantic would accept false as 0 and 1.3 as "1.3".

    Changes the parsed document in place: such a scalar becomes the string in the file wherever its field does not
    have the type that YAML chose. Fields of any type keep YAML's value.

    ``validate`` validates the document. It is called with a placeholder for each such scalar, and pydantic's
    errors for the placeholders tell the types of the fields.
    """
    if not isinstance(lines, Lines):
        return

    _restore_keys(lines)
    _restore_values(lines.values_as_written, validate)

    # Most files have such numbers, and most of them are meant as numbers.
    if lines.plain_numbers and _has_number_for_string(validate):
        _restore_values(lines.plain_numbers, validate)


def _has_number_for_string(validate: Callable[[], object]) -> bool:
    try:
        validate()
    except ValidationError as error:
        return any(
            detail["type"] in {"string_type", "path_type"}
            and isinstance(detail["input"], int | float)
            for detail in error.errors()
        )
    return False


def _restore_values(written: list[tuple[Any, Any, str]], validate: Callable[[], object]) -> None:
    scalars = [(container, key, container[key], text, object()) for container, key, text in written]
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
            types = expected[id(placeholder)]
            if types == {"int"} and _THOUSANDS_OR_FRACTION.fullmatch(text):
                container[key] = _AmbiguousNumber(text)
            else:
                container[key] = text if _is_misread(value, text, types) else value


def _restore_keys(lines: Lines) -> None:
    """Makes keys such as ``on`` and ``1.30`` strings again, in the mappings and in the tables of their lines."""
    names = {(id(mapping), key): text for mapping, key, text in lines.keys_as_written}
    for mapping in {id(mapping): mapping for mapping, _, _ in lines.keys_as_written}.values():
        for keyed in (mapping, lines.get(id(mapping), {})):
            items = [(names.get((id(mapping), key), key), value) for key, value in keyed.items()]
            keyed.clear()
            keyed.update(items)

    for values in (lines.values_as_written, lines.plain_numbers):
        values[:] = [
            (parent, names.get((id(parent), key), key), text) for parent, key, text in values
        ]
    lines.keys_as_written = []


def _is_misread(value: object, text: str, types: set[str]) -> bool:
    """Returns whether a field of these types needs the scalar as it is written, instead of YAML's value."""
    numeric = not types.isdisjoint({"int", "float"})
    if isinstance(value, bool):
        return "bool" not in types and (numeric or not types.isdisjoint({"string", "path"}))
    if numeric:
        # YAML 1.1 reads a leading zero as octal.
        return isinstance(value, int) and text.lstrip("+-").isdigit() and int(text) != value

    return not types.isdisjoint({"string", "path"})
