"""Records and drills that have the node ids of an earlier release work with those of this one."""

from __future__ import annotations

from pytest_k8sha.core.settings import bundled
from pytest_k8sha.results import threshold
from pytest_k8sha.results.merge import merge_files
from tests.unit import report_sample
from tests.unit.drills.test_inputs import plan

CHECK = ("TEN-VOL-001", "high", "exercise", "A volume has no data of the previous tenant")
EARLIER = "suites/tenancy/test_volumes.py::test_volumes_come_clean[east]"
CURRENT = (
    "suites/tenancy/pod_isolation/test_volumes.py"
    "::test_a_reused_volume_has_no_data_of_the_previous_tenant[east]"
)


def inconclusive_run(path, node_id):
    """Writes a record in which one check is inconclusive."""
    result = report_sample.result(CHECK, "east", 0)
    with report_sample.Record(path) as record:
        record.append("run.start", {"run": path.stem, "clusters": ["east"]})
        record.append("result", result | {"nodeid": node_id, "verdict": "inconclusive"})
        record.append("run.end", {"exitstatus": 1, "other_failures": 0})
    return path


def test_merged_records_have_one_result_for_a_renamed_test(tmp_path):
    earlier = inconclusive_run(tmp_path / "earlier.jsonl", EARLIER)
    current = inconclusive_run(tmp_path / "current.jsonl", CURRENT)

    assert len(merge_files([earlier, current]).results) == 1


def test_the_result_of_a_renamed_test_is_not_new(tmp_path):
    earlier = merge_files([inconclusive_run(tmp_path / "earlier.jsonl", EARLIER)])
    current = merge_files([inconclusive_run(tmp_path / "current.jsonl", CURRENT)])

    reasons = threshold.reasons(current, "new", earlier)

    assert reasons == threshold.reasons(current, "new", current)
    assert reasons != threshold.reasons(current, "new", None)


def test_a_verify_step_finds_a_renamed_test(tmp_path):
    reference = bundled("suites").parent / EARLIER

    inputs = plan(tmp_path, f"steps: [{{name: a, verify: '{reference}'}}]").inputs

    assert any(file.path.endswith("pod_isolation/test_volumes.py") for file in inputs)
