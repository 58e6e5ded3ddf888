"""The node ids of earlier releases still select, exclude and identify the same checks.

``data/earlier_node_ids.json`` is a recording of the suites before their tests were renamed, in the order of a run. It
includes the node ids of every earlier release. Do not generate it again.
"""

from __future__ import annotations

import json
from importlib import import_module
from pathlib import Path

import pytest

from pytest_k8sha.cli.checks.check_selection import select
from pytest_k8sha.core import renamed_tests
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.rules.catalogue import Catalogue, spec_of
from pytest_k8sha.rules.system_checks import built_in_nodes
from tests.plugin.test_bundled_suites import collect

EARLIER = json.loads((Path(__file__).parent / "data" / "earlier_node_ids.json").read_text())
SUITES = bundled("suites")
ROOTDIR = f"--rootdir={SUITES.parent}"


@pytest.fixture(scope="module", autouse=True)
def _imported_checks():
    """pytester forgets what a run imports, so each test would import all checks again."""
    Catalogue.of([SUITES])


def collected(inner, *arguments):
    """Returns the ids of the recorded checks that pytest would run, in order and with any duplicates."""
    specs = [spec_of(item.obj) for item in collect(inner, *arguments)]
    return [spec.id for spec in specs if spec and spec.id in EARLIER]


def test_each_node_id_is_an_argument_of_pytest(inner):
    arguments = [f"{SUITES}/{node}" for node in EARLIER.values()]

    assert sorted(collected(inner, *arguments)) == sorted(EARLIER)


def test_each_node_id_is_an_argument_of_the_command():
    current = built_in_nodes([SUITES])

    selection = select(f"{SUITES}/{node}[east]" for node in EARLIER.values())

    assert selection.paths == [f"{current[check]}[east]" for check in EARLIER]


def test_the_suites_run_each_check_once_in_the_order_of_the_earlier_files(inner):
    files = sorted({SUITES / node.partition("::")[0] for node in EARLIER.values()})

    checks = collected(inner, SUITES)

    assert sorted(checks) == sorted(EARLIER)
    assert checks == collected(inner, *files)


def test_a_check_that_is_named_in_both_ways_runs_once(inner):
    earlier = f"{SUITES}/{EARLIER['TEN-VOL-001']}"
    current = built_in_nodes([SUITES])["TEN-VOL-001"]

    assert collected(inner, earlier, current) == ["TEN-VOL-001"]


@pytest.mark.parametrize("package", ["pytest_k8sha.suites", "pytest_k8sha._data.suites"])
def test_pyargs_takes_an_earlier_module_and_name(inner, package):
    argument = f"{package}.tenancy.test_token::test_no_token_without_asking"

    assert collected(inner, "--pyargs", argument) == ["TEN-TOK-002"]


@pytest.mark.parametrize("half", [0, 1])
def test_each_node_id_deselects_only_its_check(inner, half):
    excluded = list(EARLIER)[half::2]
    options = [f"--deselect=suites/{EARLIER[check]}[" for check in excluded]

    assert set(collected(inner, SUITES, ROOTDIR, *options)) == EARLIER.keys() - excluded


def test_a_node_id_deselects_in_an_earlier_file_outside_the_working_directory(inner):
    file = SUITES / "tenancy/test_token.py"
    option = f"--deselect=suites/{EARLIER['TEN-TOK-001']}"

    assert collected(inner, file, option) == ["TEN-TOK-002"]


@pytest.mark.parametrize(
    "option",
    [
        f"--ignore={SUITES}/tenancy/test_noise.py",
        "--ignore-glob=/*/tenancy/test_noi*.py",
        "--deselect=suites/tenancy/test_noise.py",
        "-k=not test_noise.py",
    ],
    ids=lambda option: option.partition("=")[0],
)
def test_an_excluded_file_stays_excluded(inner, option):
    tenancy = {check for check in EARLIER if check.startswith("TEN")}

    checks = collected(inner, SUITES / "tenancy", ROOTDIR, option)

    assert tenancy.difference(checks) == {"TEN-NOI-001", "TEN-NOI-002"}


@pytest.mark.parametrize("part", range(4))
def test_each_name_is_a_keyword_of_the_same_checks(inner, part):
    names = [node.partition("::")[2] for node in EARLIER.values()][part::4]
    expected = {check for check, node in EARLIER.items() if any(name in node for name in names)}

    assert set(collected(inner, SUITES, "-k", " or ".join(names))) == expected


def test_a_name_is_a_keyword_if_the_argument_is_a_subfolder(inner):
    package = "pytest_k8sha.suites.tenancy.pod_isolation"

    assert collected(inner, "--pyargs", package, "-k=test_volumes_come_clean") == ["TEN-VOL-001"]


@pytest.mark.parametrize(
    "others", [[], [SUITES / "tenancy" / "rbac"]], ids=["alone", "with-a-folder"]
)
def test_a_shell_pattern_for_all_files_selects_the_whole_suite(inner, others):
    files = SUITES.glob("tenancy/test_*.py")

    items, _ = inner.pytester.inline_genitems(*files, *others)

    collected = {spec.id for item in items if (spec := spec_of(item.function))}
    assert collected >= {check for check, node in EARLIER.items() if node.startswith("tenancy/")}


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_each_name_can_be_imported():
    for check, node in EARLIER.items():
        file, name = node.split(".py::")
        module = import_module(f"suites.{file.replace('/', '.')}")

        assert spec_of(getattr(module, name)).id == check


@pytest.mark.parametrize("mode", ["prepend", "importlib"])
def test_a_name_can_be_imported_after_pytest_has_loaded_its_file(inner, mode):
    own_file = inner.pytester.makepyfile("from suites.restore.test_etcd import test_lists_agree")
    bundled_test = built_in_nodes([SUITES])["RST-ETC-001"]

    result = inner.run("--co", f"--import-mode={mode}", bundled_test, own_file, apart=True)

    assert result.ret == pytest.ExitCode.OK
    assert "test_lists_agree" in result.stdout.str()


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_a_test_file_can_add_a_check_by_its_id(inner):
    inner.write(
        "from pytest_k8sha.rules.check_index import bundled_test\n"
        "test_mine = bundled_test('TEN-ACC-001')"
    )

    assert collected(inner, "-o", "collect_imported_tests=false") == ["TEN-ACC-001"]


@pytest.mark.parametrize("folder", ["suites", "site-packages/pytest_k8sha/_data/suites"])
def test_each_recorded_node_id_leads_to_the_current_one(folder):
    nodes = built_in_nodes([SUITES])

    for check, earlier in EARLIER.items():
        expected = nodes[check].replace(str(SUITES), folder) + "[east]"

        assert renamed_tests.current_node_id(check, f"{folder}/{earlier}[east]") == expected


def test_a_users_test_with_an_earlier_name_keeps_it(tmp_path):
    argument = f"suites/{EARLIER['RST-ETC-007']}"

    assert renamed_tests.current_argument(argument, tmp_path, SUITES) == argument
