"""Renders the templates of every page, with the same escaping and filters. A tool passes the folder of its own."""

from __future__ import annotations

import json
from base64 import b64encode
from collections.abc import Iterable, Iterator
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha import __version__
from pytest_k8sha.clusters.dependencies.graph import parts_of
from pytest_k8sha.core import commands, durations, files
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.text import plural
from pytest_k8sha.results import changes, copies, labels
from pytest_k8sha.results.dependencies import drawing
from pytest_k8sha.results.dependencies import text as map_text
from pytest_k8sha.results.dependencies.unobserved import unobserved
from pytest_k8sha.results.fields import moment
from pytest_k8sha.results.html.timeline import called, interval, measured
from pytest_k8sha.results.labels import cut
from pytest_k8sha.results.model import SEVERITIES, WORST_FIRST, Result, severity_rank, together
from pytest_k8sha.results.recovery import text as recovery_text

if TYPE_CHECKING:
    from jinja2 import Environment, Template

    from pytest_k8sha.results.totals import Totals


TEMPLATES = Path(__file__).parent / "templates"


def template(name: str, folder: Path = TEMPLATES) -> Template:
    """Returns a template from ``folder``. It can extend and import those in `TEMPLATES`."""
    return _environment(folder).get_template(name)


def inline(kind: str, text: str) -> dict[str, str]:
    """Returns the variables for the package's own ``style`` or ``script``: its text, which is not escaped, and the
    hash by which the Content Security Policy allows it."""
    from markupsafe import Markup

    digest = b64encode(sha256(text.encode()).digest()).decode()
    return {kind: Markup(text), f"{kind}_hash": f"'sha256-{digest}'"}  # noqa: S704


def document(page: Template, footer: str, **context: Any) -> str:
    """Renders a template that extends ``print/base``: an A4 document without scripts, with ``footer`` on each page."""
    # The footer becomes a CSS string. Escaping every character keeps it from ending the string or the element.
    escaped = "".join(f"\\{ord(character):x} " for character in footer[:130])
    style = (TEMPLATES / "print" / "style.css").read_text("utf-8")
    style += f'@page{{@bottom-left{{content:"{escaped}"}}}}'
    return page.render(context | inline("style", style))


def write(page: str | Iterator[str], out: Path, name: str = "index.html") -> Path:
    """Writes the page, or its parts, into the folder ``out``, atomically."""
    path = out / name
    try:
        out.mkdir(parents=True, exist_ok=True)
        files.write(path, page, mode=0o644)
    except OSError as error:
        raise EnvironmentFailure(
            f"the report cannot be written: {error.strerror}", value=str(path)
        ) from error
    return path


@cache
def _environment(folder: Path) -> Environment:
    from jinja2 import Environment, FileSystemLoader, StrictUndefined

    from pytest_k8sha.results.html.template_cache import Compiled

    # Everything is escaped: every text of a record may come from a cluster, whose users are not the report's author.
    env = Environment(
        loader=FileSystemLoader([folder, TEMPLATES]),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        optimized=False,  # folding constants slows the compilation, and the templates have few
        bytecode_cache=Compiled(Settings.from_environment().cache / "templates"),
    )
    env.filters.update(
        cut=cut,
        figure=labels.figure,
        listed=labels.listed,
        of=_with_verdict,
        rate=labels.rate,
        seconds=durations.format_duration,
        slug=_css_class,
        sum_duration=_total_duration,
        when=when,
        words=_words,
    )
    env.globals.update(
        V=Verdict,
        advice=labels.advice,
        bar=_bar,
        called=called,
        change_text=changes,
        command=commands.command,
        copy_notice=copies.notice,
        first_seen=labels.first_seen,
        interval=interval,
        judged=labels.judged,
        map_drawing=drawing,
        map_text=map_text,
        meaning=labels.MEANING,
        measured=measured,
        parts_of=parts_of,
        plural=plural,
        rank=severity_rank,
        recovery_columns=recovery_text.COLUMNS,
        severities=SEVERITIES,
        together=together,
        unobserved=unobserved,
        verdicts=list(WORST_FIRST),
        version=__version__,
    )
    return env


def _with_verdict(results: Iterable[Result], verdict: Verdict) -> list[Result]:
    return [result for result in results if result.verdict == verdict]


def _css_class(verdict: Verdict | None) -> str:
    return "none" if verdict is None else str(verdict).replace(" ", "-")


def _total_duration(results: Iterable[Result]) -> float:
    return sum(result.duration for result in results)


def when(text: str) -> str:
    """Formats a timestamp in UTC, to the second. Returns it unchanged if it cannot be parsed."""
    time = moment(text)
    return f"{time:%Y-%m-%d %H:%M:%S} UTC" if time else text


def _words(value: Any) -> str:
    """Formats a cluster fact for display."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, list):
        return ", ".join(_words(item) for item in value)
    if not isinstance(value, dict):
        return str(value)
    return json.dumps(value)


def _bar(totals: Totals, width: int = 1000) -> list[tuple[Verdict, int, int]]:
    """Returns the verdict, start and width of each segment of the results bar. A minimum width keeps each visible."""
    order = (Verdict.FAILED, Verdict.INCONCLUSIVE, Verdict.NOT_EVALUATED, Verdict.PASSED)
    occurring = [(verdict, totals.counts[verdict]) for verdict in order if totals.counts[verdict]]
    min_width = 14
    free = width - min_width * len(occurring)
    segments = []
    at = 0
    for verdict, count in occurring:
        size = min_width + free * count // totals.total
        segments.append((verdict, at, size))
        at += size

    # The sizes were rounded down, so the last segment takes the remainder.
    if segments:
        verdict, start, _ = segments[-1]
        segments[-1] = (verdict, start, width - start)
    return segments
