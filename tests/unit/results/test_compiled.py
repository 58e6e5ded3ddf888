"""Compiled templates are kept, and nothing depends on that."""

from __future__ import annotations

from pathlib import Path

import pytest
from jinja2 import DictLoader, Environment

from pytest_k8sha.results.html.template_cache import Compiled


def shown(folder: Path, text: str = "{{ name }}!") -> str:
    """A template filled in by a process that has compiled nothing yet."""
    made = Environment(
        loader=DictLoader({"page": text}), autoescape=True, bytecode_cache=Compiled(folder)
    )
    return made.get_template("page").render(name="<b>")


@pytest.fixture
def compiled(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """What was compiled."""
    done: list[str] = []
    compile_ = Environment.compile

    def count(self: Environment, source: str, *args: object, **more: object) -> object:
        done.append(source)
        return compile_(self, source, *args, **more)  # type: ignore[call-overload]

    monkeypatch.setattr(Environment, "compile", count)
    return done


def test_a_template_is_compiled_once(tmp_path: Path, compiled: list[str]) -> None:
    """Also by several processes, until its text changes or what filters and options do."""
    folder = tmp_path / "cache" / "templates"
    assert [shown(folder), shown(folder)] == ["&lt;b&gt;!"] * 2
    assert len(compiled) == 1
    assert shown(folder, "{{ name }}?") == "&lt;b&gt;?"
    assert len(compiled) == 2
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            "pytest_k8sha.results.html.template_cache.version", lambda _: "another release"
        )
        shown(folder, "{{ name }}?")
    assert len(compiled) == 3


@pytest.mark.parametrize("left", [b"", b"j2", b"nonsense" * 9])
def test_what_cannot_be_read_is_compiled_again(
    tmp_path: Path, compiled: list[str], left: bytes
) -> None:
    """A file that was cut short, or is another user's, harms no report."""
    shown(tmp_path)
    [file] = tmp_path.iterdir()
    file.write_bytes(file.read_bytes()[:30] if left == b"j2" else left)
    assert shown(tmp_path) == "&lt;b&gt;!"
    assert len(compiled) == 2


def test_what_cannot_be_written_is_not_kept(tmp_path: Path) -> None:
    """The user's cache may be a read-only folder, or none at all."""
    (tmp_path / "file").touch()
    assert shown(tmp_path / "file" / "templates") == "&lt;b&gt;!"
