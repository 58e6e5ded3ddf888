"""The rehearsal predicts what real controllers do to random set-ups, and no read-only rule passes what really fails.

K8SHA_TEST_SETUPS is the number of set-ups, and K8SHA_TEST_SEED the first seed. `pytest -s` shows the figures.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.safety.journal import Journal
from tests.integration.helpers.local_clusters import client_of, make, provider_in
from tests.integration.whatif.helpers import comparison, random_setups, source_objects
from tests.integration.whatif.helpers.real_faults import LiveSetUp

FIRST = int(os.environ.get("K8SHA_TEST_SEED", "0"))
SEEDS = range(FIRST, FIRST + int(os.environ.get("K8SHA_TEST_SETUPS", "10")))
FAULTS = (
    comparison.FAULTS
    if "K8SHA_TEST_SETUPS" in os.environ
    else ("drain", "upgrade", "zone", "rollout")
)
"""Each round of losses waits up to 25 seconds for the controllers, so the short run has only one."""
PER_CLUSTER = 40
OPTIONS = {
    "nodes": 1,
    "audit": "none",
    "leader_elect": False,
    "node_grace": 600,
    "controller_manager_args": [
        "node-eviction-rate=1000",
        "secondary-node-eviction-rate=1000",
        "large-cluster-size-threshold=0",
    ],
}


def compare_in_one_cluster(folder: Path, seeds: range) -> Iterator[comparison.Comparison]:
    source = make(provider_in(folder), folder, f"source-{seeds[0]}", ProcessId.own(), **OPTIONS)
    journal = Journal(folder / f"copies-{seeds[0]}.journal", run="test", label="test")
    try:
        client, faults = client_of(source), source.provider.faults(source.state)
        setups = [
            LiveSetUp(random_setups.generate(seed), client, faults, skip_grace_period=True)
            for seed in seeds
        ]
        source_objects.create(client, random_setups.CLUSTER_OBJECTS)
        source_objects.create_nodes(client, (node for live in setups for node in live.setup.nodes))
        with ThreadPoolExecutor(len(setups)) as pool:
            list(pool.map(LiveSetUp.install, setups))
        for fault in FAULTS:
            yield from comparison.compare(
                client, journal, fault, {live: live.setup.targets(fault) for live in setups}
            )
    finally:
        journal.close(clean=False)
        source.provider.delete(source.state)


def test_the_predicted_losses_and_blocking_budgets_are_the_real_ones(tmp_path: Path) -> None:
    batches = (SEEDS[start : start + PER_CLUSTER] for start in range(0, len(SEEDS), PER_CLUSTER))
    rows = [row for seeds in batches for row in compare_in_one_cluster(tmp_path, seeds)]
    print(comparison.summary(rows))  # noqa: T201 - the figures
    assert [str(row) for row in rows if row.is_missed] == []
    asserted = [row for row in rows if row.must_agree]
    assert [str(row) for row in asserted if not row.agrees] == []
    assert any(row.actual[0] for row in asserted), "no workload lost a replica"
    assert any(row.actual[1] for row in asserted), "no budget blocked a drain"
    assert any(row.actual == (0, False) for row in asserted), "no workload recovered"
    assert any(row.rule is Verdict.FAILED for row in rows if any(row.actual)), (
        "no rule predicted a failure"
    )
    assert any(row.rule is Verdict.PASSED for row in rows), "no rule passed a workload"
