"""The drills whose steps or programs were changed between a finding and the run that closed it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.audits.irregularity import Irregularity
from pytest_k8sha.drills.continuity import drill_copy
from pytest_k8sha.results.labels import listed

if TYPE_CHECKING:
    from pytest_k8sha.audits.period_summary import Summary
    from pytest_k8sha.drills.continuity.drill_record import DrillResult

_UNDER_TEST = {
    "manifests",
    "kustomization",
    "chart",
    "image build",
    "backup",
    "argument of a command",
    "BIA",
}
"""The purposes of the files in which a repair is expected. A change of the BIA is an irregularity of its own."""


def of(summary: Summary) -> Iterator[Irregularity]:
    """Yields one irregularity for each such pair of runs. Only a person can tell whether the change was a repair."""
    pairs = {}
    for weakness in summary.weaknesses:
        closing = summary.closing_run(weakness)
        if closing and weakness.found_by:
            pairs[weakness.found_by[-1].id, closing.id] = weakness.found_by[-1], closing

    for finding_run, closing in pairs.values():
        # A tabletop has other questions each time.
        if finding_run.plan.is_discussion:
            continue

        changed = _changed_files(finding_run, closing)
        if changed:
            text = (
                f"{closing.plan.name} closed a finding of {finding_run.started.date()} only after a change of "
                f"{listed(changed, 3)}."
            )
            yield Irregularity("Changed drill", text, "D", (finding_run, closing))


def _changed_files(earlier: DrillResult, later: DrillResult) -> list[str]:
    """Returns the files that say what the drill does, and that the later run changed or no longer read."""
    changed = []
    if earlier.plan.digest != later.plan.digest:
        # Other people or comments are no change, but only the copies of the file can show that.
        digests = drill_copy.digests(earlier)
        if not digests or digests != drill_copy.digests(later):
            changed.append(later.plan.file)

    after = {file.path: file.sha256 for file in later.plan.inputs or ()}
    for file in earlier.plan.inputs or ():
        if file.sha256 and file.purpose not in _UNDER_TEST and after.get(file.path) != file.sha256:
            changed.append(file.path)
    return changed
