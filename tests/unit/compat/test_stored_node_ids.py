"""Records and drills that have the node ids of an earlier release work with those of this one."""

from __future__ import annotations

from types import SimpleNamespace

from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.drills import files
from pytest_k8sha.drills.step_kinds import verify
from pytest_k8sha.results import threshold
from pytest_k8sha.results.merge import merge, merge_files
from tests.drill_files import drill_file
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


def test_a_verify_step_runs_a_renamed_test(tmp_path):
    repository = bundled("suites").parent
    file = drill_file(tmp_path, f"steps: [{{name: a, verify: '{repository / EARLIER}'}}]")
    drill = files.load(file)
    (step,) = drill.spec.steps

    argv = verify._command(SimpleNamespace(drill=drill), step, step.verify, tmp_path)

    assert str(repository / CURRENT) in argv
    assert drill.source == file.read_bytes()


def test_a_record_has_the_current_node_id_and_its_stored_lines_stay(tmp_path):
    record = hash_chain.read(inconclusive_run(tmp_path / "earlier.jsonl", EARLIER))

    model = merge([record])

    assert [(r.nodeid, r.current_nodeid) for r in model.results] == [(EARLIER, CURRENT)]
    assert model.verified
    assert "current_nodeid" not in record.lines[1]["data"]


def test_a_run_that_selected_a_test_by_its_earlier_name_selected_the_current_one(tmp_path):
    path = tmp_path / "record.jsonl"
    with report_sample.Record(path) as record:
        record.append("run.start", {"run": "a", "argv": ["-q", EARLIER]})

    (run,) = merge_files([path]).runs

    assert "test_a_reused_volume_has_no_data_of_the_previous_tenant" in run.selected_tests
    assert run.argv == ("-q", EARLIER)
