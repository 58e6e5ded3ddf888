"""The bundled suites under plain pytest: how they are found and selected, and which cluster they get."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from pytest_k8sha import Impact, Severity
from pytest_k8sha.core.catalogue.check_index import bundled_checks
from pytest_k8sha.core.catalogue.declaration import SUITES, spec_of
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.plugin.activation import activate
from pytest_k8sha.plugin.options import SELECTION_MARKERS
from pytest_k8sha.runs import pytest_process
from pytest_k8sha.runs.selection import select
from tests.child import LIGHT

ROOT = Path(__file__).parents[2]
TENANCY = str(bundled("suites", "tenancy"))
SCENARIOS = [str(bundled("suites", suite, "test_scenarios.py")) for suite in SUITES.values()]

OWN_TESTS = """
@check("TEN-OWN-001", "One", severity="critical", impact="observe", why="Why.", remedy="Fix it.")
def test_a(cluster, judge): ...

@check("AVL-OWN-001", "Two", severity="low", impact="disrupt", why="Why.", remedy="Fix it.")
def test_b(cluster, judge): ...

@pytest.mark.k8sha_impact("disrupt")
def test_c(cluster): ...

def test_d(): ...
"""

WITHOUT_HYPOTHESIS = """
import sys, pytest

class Uninstall:
    def pytest_load_initial_conftests(self):
        sys.modules["hypothesis"] = None

sys.exit(pytest.main(plugins=[Uninstall()]))
"""


def collect(inner, *arguments):
    """Returns the tests that pytest would run."""
    run = inner.pytester.inline_run("--co", "--strict-markers", *arguments)
    assert run.ret in {pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED}
    return run.getcall("pytest_collection_finish").session.items


def check_ids(items):
    return {spec_of(item.obj).id for item in items if spec_of(item.obj)}


def files_with_checks(inner, *arguments):
    """Returns the names of the files from which pytest collects checks, before it deselects any."""
    run = inner.pytester.inline_run("--co", *arguments)
    items = [call.item for call in run.getcalls("pytest_itemcollected")]
    return {item.path.name for item in items if spec_of(item.obj)}


def cluster_of(inner, *arguments):
    """Returns the description of the only cluster of a run."""
    session = activate(inner.pytester.parseconfigure(*arguments))
    (cluster,) = session.spec.clusters.values()
    return cluster


@pytest.mark.parametrize(
    ("option", "expected"),
    [
        ("-m=tenancy", ["test_a[local]"]),
        ("-m=low", ["test_b[local]"]),
        ("-m=disrupt", ["test_b[local]", "test_c[local]"]),
        ("-m=not(disrupt or critical)", ["test_d"]),
        ("-k=AVL-OWN-001", ["test_b[local]"]),
        ("-k=own-001 and not avl-own", ["test_a[local]"]),
        # A word of a test's name must not add checks that inject faults.
        ("-k=disrupt or own", []),
    ],
)
def test_markers_and_check_ids_select_tests(inner, option, expected):
    inner.write(OWN_TESTS)

    assert [item.name for item in collect(inner, option)] == expected


def test_each_suite_impact_and_severity_has_a_marker():
    assert set(SELECTION_MARKERS) == {*SUITES.values(), *map(str, Impact), *map(str, Severity)}


def test_the_marker_of_a_suite_selects_its_checks_and_scenarios(inner):
    marked = collect(inner, bundled("suites"), "-m", "tenancy")

    assert {item.nodeid for item in marked} == {item.nodeid for item in collect(inner, TENANCY)}


@pytest.mark.parametrize(
    ("expression", "files"),
    [
        ("TEN-TOK-001", {"test_token.py"}),
        ("ten-tok and local or RST-WFL-001", {"test_token.py", "test_workflows.py"}),
    ],
)
def test_check_ids_collect_only_their_files(inner, expression, files):
    assert files_with_checks(inner, bundled("suites"), "-k", expression) == files


@pytest.mark.parametrize(
    "expression", ["not TEN-TOK-001", "TEN-TOK-001 or quota", "TEN-TOK-001 and x or(quota)"]
)
def test_an_expression_with_a_check_id_can_select_other_files(inner, expression):
    assert "TEN-QUO-001" in check_ids(collect(inner, TENANCY, "-k", expression))


@pytest.mark.parametrize(
    "expression",
    ["TEN-TOK or TEN-NTE", "ten-tok or ten-net-999", "TEN-TOK or TNE-NET", "not TEN-NTE"],
)
def test_a_misspelt_check_id_is_a_usage_error(inner, expression):
    result = inner.run(str(TENANCY), "--co", "-k", expression)

    assert result.ret == pytest.ExitCode.USAGE_ERROR


@pytest.mark.parametrize("expression", ["token or netwrok", "not quota and (token or netwrok)"])
def test_a_misspelt_check_name_is_a_usage_error(inner, expression):
    result = inner.run(str(TENANCY), "--co", "-k", expression)

    assert result.ret == pytest.ExitCode.USAGE_ERROR


@pytest.mark.parametrize(
    ("expression", "warnings"),
    [
        ("token or checkout_flow", 1),
        ("token and not checkout_flow", 0),
        ("token and not (checkout_flow or netwrok)", 0),
        ("token or velero", 0),
    ],
)
def test_another_word_that_selects_nothing_gives_a_warning(inner, expression, warnings):
    result = inner.run(str(TENANCY), "--co", "-W", "default", "-k", expression)

    assert result.ret == pytest.ExitCode.OK
    assert result.stdout.str().count("PytestWarning") == warnings


def test_an_earlier_name_of_a_check_does_not_silently_select_nothing(inner):
    restore = str(bundled("suites", "restore"))

    result = inner.run(restore, "--co", "-W", "error::pytest.PytestWarning", "-k", "is_no_stump")

    assert result.ret == pytest.ExitCode.USAGE_ERROR


def test_a_misspelt_check_id_runs_no_test_under_xdist(inner):
    result = inner.run(str(TENANCY), "-k", "TEN-TOK or TEN-NTE", workers=1)

    assert result.ret == pytest.ExitCode.TESTS_FAILED
    assert "TEN-NTE" in result.stdout.str()
    result.assert_outcomes(errors=1)


@pytest.mark.parametrize("expression", ["TEN-TOK or RST-WFL-001", "TEN-TOK and not dev-east"])
def test_a_check_of_another_suite_or_a_cluster_name_is_not_a_misspelt_id(inner, expression):
    assert "TEN-TOK-001" in check_ids(collect(inner, TENANCY, "-k", expression))


def test_a_file_is_not_collected_if_all_of_its_checks_are_skipped(inner, tmp_path):
    selection = select(["tenancy"], skip=["TEN-TOK", "TEN-QUO-001"])
    command = pytest_process.command_line(tmp_path, selection)
    options = [word for word in command if word.startswith(("--deselect", "--rootdir"))]

    files = files_with_checks(inner, TENANCY, *options)

    assert "test_token.py" not in files
    assert "test_quota.py" in files


def test_a_check_that_is_not_evaluated_is_reported_at_its_code(inner):
    run = inner.pytester.inline_run(TENANCY, "-k=TEN-VOL-001", "--k8sha-impact=observe")

    _, (skipped,), _ = run.listoutcomes()
    path, line, _ = skipped.longrepr
    assert "TEN-VOL-001" in Path(path).read_text().splitlines()[line]


def test_pyargs_collects_all_suites_beside_a_file_of_the_same_name(inner):
    own_file = inner.pytester.makepyfile(test_network="def test_own(): ...")

    items = collect(inner, own_file, "--pyargs", "pytest_k8sha.suites")

    assert check_ids(items) == set(bundled_checks())
    assert own_file in {item.path for item in items}


def test_pyargs_takes_a_single_test(inner):
    name = "pytest_k8sha.suites.tenancy.rbac.test_access::test_no_rights_at_cluster_scope"

    assert check_ids(collect(inner, "--pyargs", name)) == {"TEN-ACC-002"}


def test_pyargs_rejects_an_unknown_suite(inner):
    result = inner.pytester.runpytest_inprocess("--pyargs", "pytest_k8sha.suites.tenants")

    assert result.ret == pytest.ExitCode.USAGE_ERROR
    assert "tenancy" in result.stderr.str()


def test_the_suites_get_the_example_cluster(inner):
    applied = [path.resolve() for path in cluster_of(inner, TENANCY).apply]

    assert bundled("fixtures", "policies") in applied


@pytest.mark.parametrize(
    ("path", "members"), [("", 3), ("availability/control_plane/test_etcd.py", 3), ("restore", 1)]
)
def test_only_the_availability_suite_gets_three_members(inner, path, members):
    cluster = cluster_of(inner, bundled("suites", path))

    assert cluster.model_extra.get("members", 1) == members


@pytest.mark.parametrize("argument", ["--k8sha-cluster=local=local", "test_inner.py"])
def test_nothing_is_applied_to_a_named_cluster_or_for_own_tests(inner, argument):
    inner.write(OWN_TESTS)

    assert cluster_of(inner, TENANCY, argument).apply == []


def test_a_kept_default_cluster_is_checked_as_it_is(real):
    assert cluster_of(real, TENANCY).apply == []


def test_checks_of_absent_systems_are_counted(real):
    """Every selected test is in pytest's last line, and in our summary."""
    result = real.run(str(bundled("suites", "availability")), "-k", "AVL-STO-003 or AVL-API-001")

    assert len(real.lines("result")) == 2
    result.stdout.fnmatch_lines(["2 tests, including 1 *", "=* 1 passed,* 1 not evaluated in *"])


def test_scenarios_touch_no_cluster_in_a_read_only_run(inner):
    clusters = ["--k8sha-cluster=east=local", "--k8sha-cluster=west=local"]

    inner.run(*SCENARIOS, *clusters, "--k8sha-impact=rehearse")

    assert set(inner.verdicts().values()) == {"not evaluated"}
    assert inner.lines("cluster") == []


def test_scenarios_run_after_the_checks(inner):
    is_scenario = [str(item.path) in SCENARIOS for item in collect(inner, bundled("suites"))]

    assert is_scenario == sorted(is_scenario)
    assert is_scenario[-1]


def test_the_command_runs_no_scenarios(tmp_path):
    folder, _ = pytest_process.prepare_output(tmp_path, quiet=False)
    command = pytest_process.command_line(folder, select(["restore"]), ["--co", "-q", *LIGHT])

    listed = processes.run(command, env=pytest_process.environment(), timeout=120).stdout

    assert "suites/restore/test_etcd.py::" in listed
    assert "test_scenarios.py" not in listed


@pytest.mark.parametrize(
    ("arguments", "code"), [([], 4), (["--pyargs", "pytest_k8sha.suites.restore"], 0)]
)
def test_only_the_own_tests_of_a_clone_need_the_development_tools(arguments, code):
    command = [sys.executable, "-c", WITHOUT_HYPOTHESIS, "--co", *LIGHT, *arguments]

    done = processes.run(command, cwd=ROOT, timeout=120, check=False)

    assert done.code == code, done.stdout + done.stderr
    assert ("ci/test" in done.stderr) == bool(code)
