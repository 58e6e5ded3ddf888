"""Generates reports. A report is built only from the records of a run.

Importing this package is cheap: the template engine is imported only to render a report.

Start with `model`. `merge` builds it from records, and `html` and `terminal` show it.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.results.exceptions import Exceptions
    from pytest_k8sha.results.model import ReportModel


def load(records: Iterable[Path]) -> ReportModel:
    """Reads and merges records. Raises `UsageError` if a file is unreadable or is not a record."""
    from pytest_k8sha.results.merge import merge_files

    return merge_files(records)


def make(
    records: Iterable[Path],
    out: Path,
    *,
    model: ReportModel | None = None,
    earlier: Iterable[Path] | ReportModel = (),
    exceptions: Exceptions | None = None,
    name: str = "index.html",
) -> Path:
    """Writes ``out/index.html`` from one or many records, atomically, and returns its path.

    Pass ``model`` if the records are already loaded. ``earlier`` are the records of a previous run to compare with,
    or its model. ``exceptions`` are those that were applied to the ``model``. ``name`` replaces ``index.html``.

    Raises `UsageError` when a record cannot be read, `EnvironmentFailure` when the report cannot be written.
    """
    from pytest_k8sha.results.html.rendering import write
    from pytest_k8sha.results.html.run_page import render_parts
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.shared_values import unchanged
    from pytest_k8sha.results.tracking.compare import compare

    now = load(records) if model is None else model
    before = earlier if isinstance(earlier, ReportModel) else None
    if not isinstance(earlier, ReportModel) and (paths := list(earlier)):
        before = load(paths)

    with unchanged(now):
        page = render_parts(now, compare(now, before) if before else None, exceptions)
        return write(page, out, name)
