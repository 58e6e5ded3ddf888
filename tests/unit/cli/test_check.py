"""`k8sha check` takes the current context, only reads, and asks for the rehearsal."""

from __future__ import annotations

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.cli.check import cluster_name
from pytest_k8sha.cli.run_request import RunRequest
from pytest_k8sha.clusters.spec import NAME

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
    requests = []
    monkeypatch.setattr(RunRequest, "execute", lambda self, _: (requests.append(self) or 1, None))
    return lambda *arguments: (CliRunner().invoke(app, ["check", *arguments]), requests)


def test_without_arguments_it_reads_and_names_the_current_context(check):
    result, (request,) = check()
    assert (request.cluster, request.impact) == ((f"prod=context:{EKS}",), "observe")
    assert "--k8sha-whatif" in request.plugin_options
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
