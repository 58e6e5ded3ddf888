"""The admission checks with real Kyverno and real Gatekeeper as the only enforcer: good policies, and mutants."""

from __future__ import annotations

import runpy
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.clock import epoch
from pytest_k8sha.core.errors import WaitTimeout
from pytest_k8sha.core.model import Run, Verdict
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.admission import admission_rules
from pytest_k8sha.models.tenants.template import establish
from pytest_k8sha.models.tenants.tenant import Tenant
from tests.integration.helpers import policy_engines
from tests.integration.helpers.local_clusters import make, provider_in

SUITE = bundled("suites", "tenancy", "admission/test_policies.py")
FUNCTIONS = runpy.run_path(str(SUITE))
CHECKS = {
    check[-3:]: FUNCTIONS[node.rpartition("::")[2]]
    for check, node in Catalogue.of([SUITE]).nodes.items()
}
"""By the number after TEN-POL-."""
WEBHOOKS = {
    "kyverno": "webhook validate.kyverno.svc",
    "gatekeeper": "webhook validation.gatekeeper.sh",
}
IN_FORCE = 120.0


@dataclass(frozen=True)
class Mutant:
    """Edits of an engine's good manifests, the checks that then fail and pass, and a cause code or value to find."""

    replacements: dict[str, str]
    fails: str
    passes: str
    says: str


UNLESS_FREE = "{matchExpressions: [{key: free, operator: DoesNotExist}]}"
MUTANTS = {
    "audit only": Mutant(
        {"Action: Enforce": "Action: Audit", "Action: deny": "Action: dryrun"},
        "001 002 003 004",
        "",
        "did not deny the request",
    ),
    "prefix without a slash": Mutant(
        {"k8s.io/*": "k8s.io*", 'k8s.io/"': 'k8s.io"'}, "002", "001 003", ".evil.invalid"
    ),
    "no init containers": Mutant(
        {"initContainers": "ephemeralContainers"},
        "002 003",
        "001",
        "privileged-admitted:initContainers",
    ),
    "pods only": Mutant(
        {
            "ClusterPolicy\nmetadata: {": "ClusterPolicy\nmetadata: {annotations: "
            "{pod-policies.kyverno.io/autogen-controllers: none}, ",
            "[Deployment, ": "[",
        },
        "001 003",
        "",
        "deployment-without-label-admitted",
    ),
    "create only": Mutant(
        {"[CREATE, UPDATE]": "[CREATE]"}, "004 007", "001", "update-not-validated"
    ),
    "fails open": Mutant(
        {"failurePolicy: Fail": "failurePolicy: Ignore"}, "005", "004", "webhook-fails-open"
    ),
    "exempt by label": Mutant(
        {
            "[Pod]\n": f"[Pod]\n          selector: {UNLESS_FREE}\n",
            "[Pod]}]\n": f"[Pod]}}]\n    labelSelector: {UNLESS_FREE}\n",
        },
        "006",
        "",
        "free=yes",
    ),
}


@dataclass
class Engine:
    name: str
    tenant: Tenant
    manifests: str

    def enforce(self, text: str) -> None:
        cluster = self.tenant.cluster
        for obj in yaml.safe_load_all(text):
            group = obj["apiVersion"].partition("/")[0]
            if (group, obj["kind"]) not in {(kind.group, kind.kind) for kind in cluster.kinds}:
                cluster.await_kinds(
                    [{"spec": {"group": group, "names": {"kind": obj["kind"]}}}], IN_FORCE
                )
            eventually(
                partial(cluster.resource(obj["apiVersion"], obj["kind"]).apply, obj),
                timeout=IN_FORCE,
            )
        eventually(
            self._is_registered, what="the engine has a webhook for workloads", timeout=IN_FORCE
        )

    def _is_registered(self) -> bool:
        return any(
            rule.judges_workloads
            for rule in admission_rules.read(self.tenant.cluster, self.tenant.namespace)
        )

    def expect(self, check: str, verdict: Verdict) -> str:
        """The findings of a check once it has this verdict. No engine tells when it has loaded a changed policy."""
        findings: list[str] = []

        def concluded() -> Verdict:
            judge = Judge()
            CHECKS[check](cluster=self.tenant.cluster, tenants=[self.tenant], judge=judge)
            result = judge.conclude()[0]
            findings[:] = [
                f"{f.verdict} {f.code} {f.subject}: {f.seen}"
                for f in judge.findings
                if f.verdict is result
            ]
            return result

        with suppress(WaitTimeout):
            eventually(
                concluded, accept=lambda result: result is verdict, timeout=IN_FORCE, interval=1
            )
            return "\n".join(findings)
        pytest.fail("\n".join([f"TEN-POL-{check} has not {verdict}:", *findings]))


@pytest.fixture(scope="module")
def team(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Tenant]:
    """A good tenant on a cluster without ValidatingAdmissionPolicies."""
    base = tmp_path_factory.mktemp("engines")
    local = make(
        provider_in(base),
        base,
        "engines",
        ProcessId.own(),
        nodes=1,
        audit="none",
        leader_elect=False,
    )
    try:
        run = Run(id="run-engines", owner="tests", expires=int(epoch()) + 3600)
        cluster = Cluster(local.state, local.provider, run=run, private=base)
        yield establish(
            cluster, TenantSpec(name="team", template=bundled("fixtures", "tenants", "good"))
        )
    finally:
        local.provider.delete(local.state)


@pytest.fixture(scope="module", params=[*WEBHOOKS])
def engine(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Engine]:
    program = policy_engines.provided(request.param)
    tenant = request.getfixturevalue("team")  # no cluster is made for tests that are skipped
    with policy_engines.running(
        program, tenant.cluster, tmp_path_factory.mktemp(request.param)
    ) as webhooks:
        policies = (Path(__file__).parents[1] / "data" / f"{request.param}.yaml").read_text()
        registration = yaml.safe_dump_all(webhooks, explicit_start=True, default_flow_style=None)
        # Gatekeeper's own manifest fails open.
        yield Engine(
            request.param, tenant, policies + registration.replace("Policy: Ignore", "Policy: Fail")
        )


def test_good_policies_pass(engine: Engine) -> None:
    """Every check passes, and the refusals are attributed to the engine."""
    engine.enforce(engine.manifests)
    findings = {check: engine.expect(check, Verdict.PASSED) for check in sorted(CHECKS)}
    for check in ("001", "002", "003", "004"):
        assert all(
            f"refused by {WEBHOOKS[engine.name]}" in line for line in findings[check].splitlines()
        )


@pytest.mark.parametrize("name", MUTANTS)
def test_a_mutant_fails(engine: Engine, name: str) -> None:
    """Checks that pass on the good policies fail after the change, and name its effect."""
    mutant, text = MUTANTS[name], engine.manifests
    engine.enforce(text)
    engine.expect(mutant.fails.split()[0], Verdict.PASSED)
    for good, broken in mutant.replacements.items():
        text = text.replace(good, broken)
    engine.enforce(text)
    assert mutant.says in "\n".join(
        engine.expect(check, Verdict.FAILED) for check in mutant.fails.split()
    )
    for check in mutant.passes.split():
        engine.expect(check, Verdict.PASSED)
