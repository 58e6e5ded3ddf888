"""Which addresses outside the cluster the survey of the network dials."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.api.fleet import Fleet
from pytest_k8sha.checks.tenancy.network_isolation import network
from pytest_k8sha.checks.tenancy.network_isolation.survey import METADATA, metadata_service
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.provisioner import ClusterProvisioner
from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.clusters.spec import from_options
from pytest_k8sha.core.model import Impact, Run
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.verdicts.judge import Judge
from tests.unit.models.network.test_reading import surveyed
from tests.unit.network_worlds import CACHE, WEB


def cluster(place: Path, *, made: bool, **more: str) -> Cluster:
    state = ClusterState("east", "context", str(place), "", made=made, ceiling=Impact.EXERCISE)
    return Cluster(state, Registry().get("context"), run=Run("r", "me", 0), private=place, **more)  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("made", "ordered", "dialled"),
    [
        (False, {}, {"169.254.169.254"}),
        (False, {"metadata_service": "100.100.100.200"}, {"100.100.100.200"}),
        (False, {"metadata_service": "none"}, set()),
        (True, {}, set()),
        (True, {"metadata_service": "172.18.0.9"}, {"172.18.0.9"}),
    ],
)
def test_the_metadata_service_is_dialled_where_it_is(
    made: bool, ordered: dict[str, str], dialled: set[str], tmp_path: Path
) -> None:
    """Of a user's cluster the cloud's usual address or the one that is given; of a cluster that a run makes none but
    that: there it would be the metadata service of this machine."""
    ways = metadata_service(cluster(tmp_path, made=made, **ordered), [WEB, CACHE])
    assert {way.host for way in ways} == dialled
    assert {(way.port, way.what) for way in ways} == ({(80, METADATA)} if dialled else set())


def test_a_cluster_has_the_address_of_its_order(tmp_path: Path) -> None:
    """From the option to the fleet as a check has it. No cluster is there, and none is asked."""
    config = tmp_path / "kubeconfig"
    context = {"name": "prod", "context": {"cluster": "prod", "user": "me"}}
    server = {"name": "prod", "cluster": {"server": "https://127.0.0.1:1"}}
    config.write_text(
        json.dumps(
            {
                "contexts": [context],
                "clusters": [server],
                "users": [{"name": "me"}],
                "current-context": "prod",
            }
        )
    )
    settings, registry = Settings(cache=tmp_path, state=tmp_path), Registry()
    folder = RunFolder.create(settings)
    order = f"prod=context:prod,kubeconfig={config},metadata_service=fd00:ec2::254"
    ClusterProvisioner(settings, registry, lambda _: None).provide(
        folder, from_options([order], registry)
    )
    assert Fleet.open(folder, registry)["prod"].metadata_service == "fd00:ec2::254"


def test_nothing_dialled_is_reported() -> None:
    """The check names the option by which an address is given, and does not pass for it."""
    judge = Judge()
    network.infrastructure(judge, surveyed())
    (finding,) = judge.findings
    assert finding.subject == METADATA
    assert "`metadata_service`" in finding.seen
