"""`k8sha check` takes the current context, only reads, and asks for the rehearsal."""

from __future__ import annotations

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.cli.checks import run_output
from pytest_k8sha.cli.checks.check import cluster_name
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.spec import NAME
from pytest_k8sha.core.settings import Settings

EKS = "arn:aws:eks:eu-west-1:111122223333:cluster/prod"


@pytest.fixture
def check(tmp_path, monkeypatch):
    """Returns the result of the command, and the runs that it would start."""
    contexts = [{"name": name, "context": {"cluster": "c"}} for name in (EKS, "admin@prod", "dev")]
    clusters = [{"name": "c", "cluster": {"server": "https://127.0.0.1:1"}}]
    (tmp_path / "config").write_text(
        yaml.safe_dump({"current-context": EKS, "contexts": contexts, "clusters": clusters})
    )
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    monkeypatch.setenv("K8SHA_STATE", str(tmp_path / "state"))
    requests = []
    monkeypatch.setattr(
        run_output, "execute", lambda request, _: (requests.append(request) or 1, None)
    )
    return lambda *arguments: (CliRunner().invoke(app, ["check", *arguments]), requests)


def test_without_arguments_it_reads_and_names_the_current_context(check):
    result, (request,) = check()
    assert (request.cluster, request.impact) == ((f"prod=context:{EKS}",), "observe")
    assert "--k8sha-whatif" in request.pytest_arguments()
    assert EKS in result.output
    assert result.exit_code == 1


@pytest.mark.parametrize(
    "arguments",
    [
        ["--context=missing"],
        [f"--context={EKS}", "--context=admin@prod"],
        ["--context=dev", "--cluster=a=local"],
    ],
)
def test_an_unclear_cluster_starts_no_run(check, arguments):
    result, requests = check(*arguments)
    assert (result.exit_code, requests) == (2, [])


@pytest.mark.parametrize(
    ("context", "expected"),
    [
        ("gke_acme_europe-west1_prod-eu", "prod-eu"),
        ("kind-Dev_2", "kind-dev-2"),
        ("a" * 31 + "-b", "a" * 31),
        ("123", "cluster"),
    ],
)
def test_each_context_gives_a_valid_cluster_name(context, expected):
    assert cluster_name(context) == expected
    assert NAME.fullmatch(expected)


@pytest.mark.parametrize(("server", "name"), [("127.0.0.1:1", "kept"), ("127.0.0.1:2", "dev")])
def test_a_kept_cluster_has_the_name_that_pytest_uses(check, tmp_path, server, name):
    """A context with the same name and another server is another cluster."""
    place = Settings.from_environment().fleets / "kept"
    place.mkdir(parents=True)
    kubeconfig = place / "kubeconfig"
    kubeconfig.write_text((tmp_path / "config").read_text().replace("127.0.0.1:1", server))
    ClusterState("kept", "kind", str(place), str(kubeconfig), context="dev", made=True).save()

    _, (request,) = check("--context=dev")

    assert request.cluster == (f"{name}=context:dev",)
