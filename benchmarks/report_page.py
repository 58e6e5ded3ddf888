"""How long the report of a run takes to open and to filter in Chromium. Needs the dev extra.

    python -m benchmarks.report_page [FINDINGS]

Each finding is a problem of its own, and half have a patch. Times end with the next painted frame. The targets for
10,000 findings are 2 s to open and 200 ms to filter.
"""

from __future__ import annotations

import sys
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from pytest_k8sha import results as reports
from pytest_k8sha.core import clock
from tests.integration.helpers.browser import Visitor, chromium
from tests.unit import problem_sample

PAINTED = "await new Promise((done) => requestAnimationFrame(() => setTimeout(done)))"
OPEN_ENTRIES = "for (const entry of document.querySelectorAll('.entry')) entry.open = true"
FILTER = f"""async ([selector, value]) => {{
  const start = performance.now(), control = document.querySelector(selector);
  control.value = value;
  control.dispatchEvent(new Event(selector === "#q" ? "input" : "change"));
  {PAINTED};
  return performance.now() - start;
}}"""
STEPS = (
    ("#q", "a"),
    ("#q", "app-09 replica"),
    ("#q", ""),
    ("[name=team]", "data"),
    ("[name=cluster]", "west"),
)


def main(findings: int) -> None:
    """Opens the page five times. Filters with all entries open, which is the slowest case."""
    with TemporaryDirectory() as folder, chromium() as browser:
        record = problem_sample.write(Path(folder, "record.jsonl"), findings)
        start = clock.now()
        path = reports.make([record], Path(folder))
        print(
            f"{findings:,} findings: {path.stat().st_size / 1e6:.1f} MB, written in {clock.now() - start:.1f} s"
        )
        opening, filtering = [], []
        for _ in range(5):
            visit = Visitor(browser)
            page = visit(path)
            opening.append(page.evaluate(f"async () => {{ {PAINTED}; return performance.now(); }}"))
            page.evaluate(f"async () => {{ {OPEN_ENTRIES}; {PAINTED} }}")
            filtering += [page.evaluate(FILTER, list(step)) for step in STEPS]
            visit.close()
        for name, times in (("open", opening), ("filter", filtering)):
            print(
                f"{name}: median {median(times):.0f} ms, slowest {max(times):.0f} ms of {len(times)}"
            )


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 10_000)
