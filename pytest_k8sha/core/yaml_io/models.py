"""Loads YAML files into pydantic models.

Use `load` for a file with one model. A loader that collects errors from several steps calls `validate` for each step,
and reports the errors to its `pytest_k8sha.core.yaml_io.documents.Document`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, TypeVar

from pydantic import BaseModel, ValidationError

from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.yaml_io import spelling
from pytest_k8sha.core.yaml_io.documents import FieldError, parse, single_mapping
from pytest_k8sha.core.yaml_io.encoding import read
from pytest_k8sha.core.yaml_io.parser import odd_character

Model = TypeVar("Model", bound=BaseModel)


def load(
    path: Path,
    model: type[Model],
    *,
    expected: str = "one mapping is expected",
    further: Callable[[Model], Iterable[FieldError]] = lambda _: (),
) -> Model:
    """Parses the single document of a file into a model. ``further`` adds validation that the schema cannot express.

    Raises `FileProblems` with every validation error, each with its line and field.
    """
    return load_text(read(path), str(path), model, expected=expected, further=further)


def load_text(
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
    documents = parse(text, path, problems, scalars_as_text=getattr(model, "scalars_as_text", False))
    document = single_mapping(documents, path, problems, expected)
    if problems:
        raise FileProblems(problems)
    instance, errors = validate(lambda: model.model_validate(document.data), document.lines, further=further)
    document.report_all(errors)
    return document.result(instance)


def message_of(detail: Mapping[str, Any]) -> str:
    """Returns the message for one of pydantic's errors."""
    message = str(detail["msg"]).removeprefix("Value error, ")
    wants_mapping = detail["type"] in {"dict_type", "model_type"}
    if wants_mapping and isinstance(detail["input"], str) and (cause := odd_character(detail["input"])):
        return f"{message} ({cause})"
    return message


def validate(
    build: Callable[[], Model],
    lines: Mapping[int, Any] | None = None,
    *,
    describe: Callable[[Mapping[str, Any]], str] = message_of,
    further: Callable[[Model], Iterable[FieldError]] = lambda _: (),
) -> tuple[Model | None, list[FieldError]]:
    """Calls ``build``, and returns the model and the errors. The model is None if pydantic rejects the data.

    With the ``lines`` of the parsed data, values such as ``no`` and ``1.30`` are first converted to the type of their
    field (see `pytest_k8sha.core.yaml_io.spelling`). ``describe`` returns the message for one of pydantic's errors.
    """
    spelling.restore(lines or {}, build)
    try:
        instance = build()
        return instance, list(further(instance))
    except ValidationError as error:
        return None, errors_of(error, describe)


def errors_of(error: ValidationError, describe: Callable[[Mapping[str, Any]], str] = message_of) -> list[FieldError]:
    """Returns the field and the message of each validation error. An invalid key is reported under its own name."""
    return [(tuple(step for step in detail["loc"] if step != "[key]"), describe(detail)) for detail in error.errors()]
