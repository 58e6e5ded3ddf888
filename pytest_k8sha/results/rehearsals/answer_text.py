"""The answer of rehearsals for a terminal, in several lengths. It needs no colour."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.check_index import check_with
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.tables import aligned_table
from pytest_k8sha.core.text import one_line, plural, printable, shorten
from pytest_k8sha.results.dependencies.text import POSSIBLE
from pytest_k8sha.results.labels import listed
from pytest_k8sha.results.rehearsals.answer import Sentence, answers, loses_cluster
from pytest_k8sha.results.rehearsals.heat_map import VERDICT_STATES, Column, Grid, HeatMap
from pytest_k8sha.results.terminal.screen import COLUMNS, ScreenSection, wrap

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.rehearsals.rows import DependencyRow

# The number of entries in each version of a part. The parts grow in turn while there is room.
_SENTENCES = (1, 3, 4, 5, 6, 8, 10, 12, 16, 20, 50, 100, 200)
_WORKLOADS = (3, 3, 4, 5, 6, 8, 10, 15, 30)
_UNKNOWN = (1, 3, 3, 4, 4, 5, 5, 10, 30)
_NEEDS = (0, 0, 0, 5, 5, 5, 5, 10, 30)
_FIELDS = (3, 4, 6, 8, 10, 12, 16, 20, 30, 50, 100, 200)
_GAPS = "k8sha findings --not-evaluated"
_NO_STANDBY = (
    "No standby was rehearsed. If there is one, add it with --cluster, and name it with --standby."
)
_MAP_COLUMNS = 9
_NAME_WIDTH = 36
_HEADING_WIDTH = 14


def parts(model: ReportModel, priority: int, arguments: str = "") -> Iterator[ScreenSection]:
    """Yields the sentences, the heat map and the gaps of each cluster. The shortest versions have ``priority``.
    ``arguments`` is added to each suggested command."""
    standby = check_with(Tag.STANDBY_REHEARSAL)
    verdicts = {result.verdict for result in model.results if result.check == standby}
    if loses_cluster(model) and verdicts == {Verdict.NOT_EVALUATED}:
        yield _growing([wrap(_NO_STANDBY)], priority)

    for answer in answers(model):
        heading = [""]
        if len(model.clusters) > 1:
            heading += wrap(f"{answer.cluster or 'all clusters'}:")
        if answer.scope:
            heading += wrap(answer.scope, limit=3)

        versions = [heading + _sentences(answer.sentences, n, arguments) for n in _SENTENCES]
        sentences = _growing(versions, priority)
        yield sentences

        changed_fields = answer.changed_fields
        if changed_fields:
            versions = [_fields(changed_fields, count) for count in _FIELDS]
            yield _growing(versions, priority, sentences)

        if answer.outages:
            versions = [_outages(answer.outages, count) for count in _UNKNOWN]
            yield _growing(versions, priority, sentences)

        grid = Grid(answer.results)
        if grid.workloads:
            versions = [_widest_map(grid, count) for count in _WORKLOADS]
            yield _growing(versions, priority + 1, sentences)

        needs = answer.recovery_needs
        if needs:
            versions = [_recovery_needs(needs, count) for count in _NEEDS]
            yield _growing(versions, priority + 1, sentences)

        if answer.unknown:
            versions = [_unknown(answer.unknown, count, arguments) for count in _UNKNOWN]
            yield _growing(versions, priority, sentences)


def _growing(
    versions: list[list[str]], priority: int, after: ScreenSection | None = None
) -> ScreenSection:
    """Returns a part in which each longer version has the next priority."""
    return ScreenSection(list(enumerate(versions, priority)), after)


def _sentences(sentences: Sequence[Sentence], count: int, arguments: str) -> list[str]:
    """Returns the lines of the first sentences, and counts the others by verdict."""
    lines = []
    for sentence in sentences[:count]:
        state = VERDICT_STATES.get(sentence.verdict)
        symbol = "*" if state is None else state.symbol
        lines += wrap(sentence.text, f"{symbol} ", limit=4)

    rest = Counter(sentence.verdict for sentence in sentences[count:])
    for verdict, command in ((Verdict.FAILED, "k8sha findings"), (Verdict.INCONCLUSIVE, _GAPS)):
        if verdict in rest:
            lines.append(f"  and {rest.pop(verdict):,} more {verdict}: {command}{arguments}")
    if rest:
        lines.append(f"  and {rest.total():,} more without a finding, in the report")
    return lines


def _fields(by_object: Mapping[str, Sequence[str]], count: int) -> list[str]:
    """Returns the first ``count`` changed fields, each below its object, with a heading."""
    lines = ["", "What changes:"]
    room = count
    for subject, changes in by_object.items():
        if room > 0:
            lines += wrap(subject, "* ", limit=2)
            for change in changes[:room]:
                lines += wrap(change, "  - ", limit=4)
        room -= len(changes)

    if room < 0:
        lines.append(f"  and {-room:,} more, in the report")
    return lines


def _outages(texts: Sequence[str], count: int) -> list[str]:
    """Returns the first ``count`` sentences about workloads that others depend on, with a heading."""
    share = f" ({count} of {len(texts):,})" if texts[count:] else ""
    return [
        "",
        *wrap(f"Dependents{share}. {POSSIBLE}"),
        *(line for t in texts[:count] for line in wrap(t, "* ", limit=3)),
    ]


def _recovery_needs(needs: Sequence[DependencyRow], count: int) -> list[str]:
    """Returns the first ``count`` sentences about what a restart depends on. With 0, one sentence sums them up."""
    if not count:
        names = []
        for need in needs:
            share = f" ({plural(need.workloads, 'workload')})" if need.workloads else ""
            names.append(need.without + share)

        text = f"Recovery needs {listed(names, 5)}. Pods keep running without them; the report says what stops."
        return ["", *wrap(text, limit=3)]

    texts = [need.sentence for need in needs]
    share = f" ({count} of {len(texts):,}; the report has all)" if texts[count:] else ""
    lines = ["", f"What recovery needs{share}:"]
    for text in texts[:count]:
        lines += wrap(text, "* ", limit=3)
    return lines


def _unknown(texts: Sequence[str], count: int, arguments: str) -> list[str]:
    """Returns the first ``count`` things that the rehearsal could not establish, with a heading."""
    share = f" ({count} of {len(texts):,}; all: {_GAPS}{arguments})" if texts[count:] else ""
    return [
        "",
        f"Not known{share}:",
        *(line for text in texts[:count] for line in wrap(text, "* ", limit=2)),
    ]


def _widest_map(grid: Grid, workloads: int) -> list[str]:
    """Returns the heat map with as many columns as fit the terminal, and its legend."""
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
    """Returns the lines of the heat map, with a heading of two rows."""
    columns = [["", "ready replicas: lowest→after/before", *map(_workload, heat_map.rows)]]
    for index, column in enumerate(heat_map.columns):
        cells = [row[index] for row in heat_map.rows.values()]
        texts = [f"{cell.state.symbol} {cell.replicas}" for cell in cells]
        columns.append(_heading(column) + texts)

    rows = list(zip(*columns, strict=True))
    return [printable(line) for line in aligned_table(rows)]


def _heading(column: Column) -> list[str]:
    """Returns the two rows of a column's heading: the action, and what it applies to."""
    action, name = column.heading
    # A host name loses its domain. An IP address stays whole.
    if column.is_node and name[:1].isalpha():
        name = name.partition(".")[0]

    name = _shorten(name, _HEADING_WIDTH)
    if column.state:
        name = f"{column.state.symbol} {name}"
    return [_shorten(action, _HEADING_WIDTH), name]


def _workload(subject: str) -> str:
    """Returns the label of a row. A subject that is too long loses its kind first."""
    return _shorten(
        subject if len(subject) <= _NAME_WIDTH else subject.split(" ", 1)[-1], _NAME_WIDTH
    )


def _shorten(text: str, width: int) -> str:
    """Cuts the middle, since generated names differ at the end."""
    return shorten(one_line(text), width, keep_end=True)
