"""RST-CLU-003 beside what the real Argo CD does in a first sync."""

from functools import partial

import pytest

from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.wait import eventually, wait_at_most
from pytest_k8sha.systems.gitops.checks import check_first_sync
from tests.integration.gitops.helpers.rig import TIMEOUT, ArgoCD, installed
from tests.integration.helpers.federation_rig import judged, obj


@pytest.fixture(scope="module")
def argo_cd(tmp_path_factory):
    folder = tmp_path_factory.mktemp("argo-cd")
    with installed(ArgoCD, folder, {"nodes": 1, "node-grace": 120}) as running:
        yield running


def in_wave(manifest, wave):
    manifest["metadata"]["annotations"] = {"argocd.argoproj.io/sync-wave": str(wave)}
    return manifest


def web(wave):
    """A Deployment that needs the ServiceAccount `web`."""
    pod = {"serviceAccountName": "web", "containers": [{"name": "app", "image": "app:1"}]}
    template = {"metadata": {"labels": {"app": "web"}}, "spec": pod}
    spec = {"selector": {"matchLabels": {"app": "web"}}, "template": template}
    return in_wave(obj("apps/v1", "Deployment", "web", spec=spec), wave)


def account(wave):
    return in_wave(obj("v1", "ServiceAccount", "web"), wave)


def phase(argo_cd, name):
    return value_at(argo_cd.get(name), "status.operationState.phase")


def await_phase(argo_cd, name, expected):
    eventually(
        partial(phase, argo_cd, name),
        what=f"the sync is {expected}",
        accept=lambda actual: actual == expected,
        timeout=TIMEOUT,
    )


def verdicts(argo_cd, name):
    judge = judged(name, partial(check_first_sync, argo_cd.hub))
    return [each.verdict for each in judge.findings if each.subject.endswith(f"/{name}")]


def test_an_order_that_syncs_passes(argo_cd):
    argo_cd.start_sync("good", [account(wave=0), web(wave=1)])

    await_phase(argo_cd, "good", "Succeeded")

    assert verdicts(argo_cd, "good") == [Verdict.PASSED]


def test_an_order_that_hangs_fails(argo_cd):
    argo_cd.start_sync("hangs", [web(wave=0), account(wave=1)])

    deployments = argo_cd.hub.resource("apps/v1", "Deployment")
    eventually(lambda: deployments.find("web", "hangs"), what="the first wave", timeout=TIMEOUT)
    has_ended = wait_at_most(lambda: phase(argo_cd, "hangs") != "Running", timeout=10)

    assert not has_ended
    assert verdicts(argo_cd, "hangs") == [Verdict.FAILED]


def test_an_order_whose_workload_was_never_created_does_not_pass(argo_cd):
    invalid = obj("v1", "ConfigMap", "settings", data={"no spaces": ""})
    argo_cd.start_sync("stopped", [invalid, web(wave=1), account(wave=2)])

    await_phase(argo_cd, "stopped", "Failed")

    assert verdicts(argo_cd, "stopped") == [Verdict.NOT_EVALUATED]
