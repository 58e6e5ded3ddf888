"""The output of a command: results on the standard output, progress on the standard error."""

from __future__ import annotations

import json
import os
import sys
import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import click

from pytest_k8sha.core import clock
from pytest_k8sha.core.text import one_line, printable, printable_json

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import Progress


def write(text: str, *, err: bool = False) -> None:
    """Writes text as it is. If the reader, such as ``head``, has closed the pipe, the rest of the output is discarded,
    so that the command finishes its work and keeps its exit code."""
    try:
        click.echo(text, nl=False, err=err)
    except BrokenPipeError:
        # This also covers the text in the buffer, which Python writes at exit, and programs that start later.
        stream = sys.stderr if err else sys.stdout
        null = os.open(os.devnull, os.O_WRONLY)
        os.dup2(null, stream.fileno())
        os.close(null)


def say(text: str = "") -> None:
    """Prints a line of the result."""
    write(f"{printable(text)}\n")


def say_all(lines: Iterable[str]) -> None:
    for line in lines:
        say(line)


def raw(text: str) -> None:
    """Prints text in a format with its own escaping, such as GitHub Actions annotations. The caller escapes it."""
    write(f"{text}\n")


def note(text: str) -> None:
    """Prints a line for the user on the standard error."""
    write(f"{printable(text)}\n", err=True)


def dump(data: Any) -> None:
    """Prints the result as one JSON document."""
    raw(printable_json(json.dumps(data, indent=1, ensure_ascii=False, default=str)))


@contextmanager
def working(title: str) -> Iterator[Progress]:
    """Yields a function that prints progress with the elapsed seconds.

    A terminal also shows a spinner; elsewhere there are only plain lines. Thread-safe.
    """
    timer = clock.Deadline(0)
    lock = threading.Lock()
    if not sys.stderr.isatty():

        def plain(text: str) -> None:
            with lock:
                note(f"{timer.spent:7.1f} s  {text}")

        yield plain
        return

    from rich.console import Console
    from rich.markup import escape

    console = Console(stderr=True, highlight=False)
    with console.status(escape(one_line(title))) as status:

        def moving(text: str) -> None:
            with lock:
                console.print(f"[dim]{timer.spent:7.1f} s[/dim]  {escape(printable(text))}")
                status.update(escape(printable(text)))

        yield moving


def table(columns: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
    """Prints a table. On a pipe the columns are wide enough that no text is truncated."""
    from shutil import get_terminal_size

    from pytest_k8sha.results.terminal import screen

    is_terminal = sys.stdout.isatty()
    heading, body = screen.table(columns, rows, get_terminal_size().columns if is_terminal else 200)
    if not (sys.stdout.encoding or "utf-8").lower().startswith("utf"):
        body[0] = body[0].replace("─", "-")

    raw(click.style(printable("\n".join(heading)), bold=is_terminal))
    say("\n".join(body))  # wrapping can move any word to the start of a line
