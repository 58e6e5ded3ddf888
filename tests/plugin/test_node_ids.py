"""The node ids in stored records and drills identify the same checks, and a moved file keeps its position in a run.

``data/earlier_node_ids.json`` is a recording of the suites before their tests were renamed, in the order of a run. It
includes the node ids of every earlier release. Do not generate it again.
"""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from pytest_k8sha.core.catalogue.declaration import Catalogue, spec_of
from pytest_k8sha.core.catalogue.system_checks import built_in_nodes
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.upgrade import node_ids
from tests.plugin.test_bundled_suites import collect

EARLIER = json.loads((Path(__file__).parent / "data" / "earlier_node_ids.json").read_text())
SUITES = bundled("suites")


@pytest.fixture(scope="module", autouse=True)
def _imported_checks():
    """pytester forgets what a run imports, so each test would import all checks again."""
    Catalogue.of([SUITES])


def collected(inner, *arguments):
    """Returns the ids of the recorded checks that pytest would run, in order and with any duplicates."""
    specs = [spec_of(item.obj) for item in collect(inner, *arguments)]
    return [spec.id for spec in specs if spec and spec.id in EARLIER]


def test_the_suites_run_each_check_once_in_the_order_of_the_earlier_files(inner):
    files = sorted({SUITES / node.partition("::")[0] for node in EARLIER.values()})

    checks = collected(inner, SUITES)

    assert sorted(checks) == sorted(EARLIER)
    current = [node_ids.current_argument(str(file), SUITES) for file in files]
    assert checks == collected(inner, *current)


@pytest.mark.parametrize("folder", ["suites", "site-packages/pytest_k8sha/_data/suites"])
def test_each_recorded_node_id_leads_to_the_current_one(folder):
    nodes = built_in_nodes([SUITES])

    for check, earlier in EARLIER.items():
        expected = nodes[check].replace(str(SUITES), folder) + "[east]"

        assert node_ids.current_node_id(check, f"{folder}/{earlier}[east]") == expected


def test_a_users_test_with_an_earlier_name_keeps_it(tmp_path):
    argument = f"suites/{EARLIER['RST-ETC-007']}"

    assert node_ids.current_argument(argument, tmp_path) == argument
