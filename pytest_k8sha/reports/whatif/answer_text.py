"""The answer of rehearsals for a terminal, in several lengths. It needs no colour."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import one_line, printable
from pytest_k8sha.reports.dependencies.text import POSSIBLE
from pytest_k8sha.reports.screen import COLUMNS, Part, wrap
from pytest_k8sha.reports.whatif.answer import Sentence, answers
from pytest_k8sha.reports.whatif.heat_map import VERDICT_STATES, Grid, HeatMap

if TYPE_CHECKING:
    from pytest_k8sha.reports.model import ReportModel

# The number of entries in each version of a part. The parts grow in turn while there is room.
_SENTENCES = (1, 3, 4, 5, 6, 8, 10, 12, 16, 20, 50, 100, 200)
_WORKLOADS = (3, 3, 4, 5, 6, 8, 10, 15, 30)
_UNKNOWN = (1, 3, 3, 4, 4, 5, 5, 10, 30)
_GAPS = "k8sha findings --not-evaluated"
_MAP_COLUMNS = 9
_NAME_WIDTH = 36
_HEADING_WIDTH = 14


def parts(model: ReportModel, priority: int, arguments: str = "") -> Iterator[Part]:
    """Yields the sentences, the heat map and the gaps of each cluster. The shortest versions have ``priority``.
    ``arguments`` is added to each suggested command."""
    for answer in answers(model):
        heading = ["", *wrap(f"{answer.cluster}:")] if model.clusters[1:] else [""]
        heading += wrap(answer.scope, limit=3) if answer.scope else []
        versions = (
            [*heading, *_sentences(answer.sentences, count, arguments)] for count in _SENTENCES
        )
        sentences = Part([*enumerate(versions, priority)])
        yield sentences
        if answer.outages:
            yield Part(
                [*enumerate((_outages(answer.outages, count) for count in _UNKNOWN), priority)],
                sentences,
            )

        grid = Grid(answer.results)
        if grid.workloads:
            yield Part(
                [*enumerate((_widest_map(grid, count) for count in _WORKLOADS), priority + 1)],
                sentences,
            )

        if answer.unknown:
            yield Part(
                [*enumerate((_unknown(answer.unknown, n, arguments) for n in _UNKNOWN), priority)],
                sentences,
            )


def _sentences(sentences: Sequence[Sentence], count: int, arguments: str) -> list[str]:
    lines = []
    for sentence in sentences[:count]:
        symbol = (
            VERDICT_STATES[sentence.verdict].symbol if sentence.verdict in VERDICT_STATES else "*"
        )
        lines += wrap(sentence.text, f"{symbol} ", limit=4)

    rest = Counter(sentence.verdict for sentence in sentences[count:])
    for verdict, command in ((Verdict.FAILED, "k8sha findings"), (Verdict.INCONCLUSIVE, _GAPS)):
        lines += (
            [f"  and {rest.pop(verdict):,} more {verdict}: {command}{arguments}"]
            if verdict in rest
            else []
        )

    lines += [f"  and {rest.total():,} more without a finding, in the report"] if rest else []
    return lines


def _outages(texts: Sequence[str], count: int) -> list[str]:
    share = f" ({count} of {len(texts):,})" if texts[count:] else ""
    return [
        "",
        f"Dependents{share}. {POSSIBLE}",
        *(line for t in texts[:count] for line in wrap(t, "* ", limit=3)),
    ]


def _unknown(texts: Sequence[str], count: int, arguments: str) -> list[str]:
    share = f" ({count} of {len(texts):,}; all: {_GAPS}{arguments})" if texts[count:] else ""
    return [
        "",
        f"Not known{share}:",
        *(line for text in texts[:count] for line in wrap(text, "* ", limit=2)),
    ]


def _widest_map(grid: Grid, workloads: int) -> list[str]:
    for columns in range(_MAP_COLUMNS, 0, -1):
        heat_map = grid.heat_map(workloads, columns)
        table = _table(heat_map)
        if max(map(len, table)) <= COLUMNS:
            break

    legend = "  ".join(f"{state.symbol} {state.label}" for state in heat_map.states)
    omitted = (
        wrap(f"not shown: {heat_map.omitted}; the report has every row") if heat_map.omitted else []
    )
    return ["", *table, f"({legend})", *omitted]


def _table(heat_map: HeatMap) -> list[str]:
    columns = [["", "ready replicas: lowest→after/before", *map(_workload, heat_map.rows)]]
    for index, column in enumerate(heat_map.columns):
        action, name = column.heading
        name = _shorten(
            name.partition(".")[0] if column.is_node and name[:1].isalpha() else name,
            _HEADING_WIDTH,
        )
        heading = [
            _shorten(action, _HEADING_WIDTH),
            f"{column.state.symbol} {name}" if column.state else name,
        ]
        columns.append(
            [
                *heading,
                *(f"{r[index].state.symbol} {r[index].replicas}" for r in heat_map.rows.values()),
            ]
        )

    padded = [[text.ljust(max(map(len, column))) for text in column] for column in columns]
    return [printable("  ".join(row).rstrip()) for row in zip(*padded, strict=True)]


def _workload(subject: str) -> str:
    return _shorten(
        subject if len(subject) <= _NAME_WIDTH else subject.split(" ", 1)[-1], _NAME_WIDTH
    )


def _shorten(text: str, width: int) -> str:
    """Cuts the middle, since generated names differ at the end."""
    text = one_line(text)
    start = width // 3
    if len(text) <= width:
        return text
    return f"{text[:start]}…{text[start + 1 - width :]}"
