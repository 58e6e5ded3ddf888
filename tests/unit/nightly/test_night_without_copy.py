"""A night without --whatif says which option its answers lack, and does not conclude that there is no standby."""

import sys
from pathlib import Path

from pytest_k8sha import results as reports
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.results.answers import takeover
from pytest_k8sha.results.answers.model import ShortAnswer
from pytest_k8sha.results.answers.observations import RunObservations
from tests.beside import served
from tests.hub_server import HubServer

CHECKS = {"AVL-WIF-002", "AVL-WIF-008", "TEN-NSP-001"}


def test_the_reasons_name_the_option_and_the_takeover_is_not_known(tmp_path):
    with served(HubServer({"Application": 0, "Workflow": 0})) as server:
        hub = server.cluster_option(tmp_path)
        clusters = [hub, hub.replace("=hub=", "=standby=")]
        argv = [Path(sys.executable).with_name("k8sha"), "nightly", *CHECKS, *clusters, "--out=out"]
        processes.run(argv, cwd=tmp_path, check=False, timeout=300)

    model = reports.load(sorted(tmp_path.glob("out/record*.jsonl")))
    answer = next(takeover.candidates(RunObservations(model.results, ()), model))

    assert {result.check for result in model.results if " --whatif " in result.reason} == CHECKS
    assert answer.short is ShortAnswer.NOT_KNOWN
    assert " --whatif " in answer.fact
