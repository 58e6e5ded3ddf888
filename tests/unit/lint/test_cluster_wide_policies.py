"""A cluster-wide default deny is reported unless it, or another policy, exempts kube-system."""

from __future__ import annotations

import pytest

from pytest_k8sha.lint import linter
from pytest_k8sha.lint.sources import files

CALICO = "crd.projectcalico.org/v1 GlobalNetworkPolicy"
CILIUM = "cilium.io/v2 CiliumClusterwideNetworkPolicy"
ADMIN = "policy.networking.k8s.io/v1alpha1 AdminNetworkPolicy"
OTHERS = "{matchExpressions: [{key: team, operator: Exists}]}"
MAIL = "{toEntities: [all], toPorts: [{ports: [{port: '25'}]}]}"
DENY = "egress: [{action: Deny, to: [{namespaces: {}}]}]"


@pytest.mark.parametrize(
    ("kind", "specs", "directions"),
    [
        (CALICO, ["types: [Egress]"], ["egress"]),
        (CALICO, ["types: [Egress], namespaceSelector: has(team)"], []),
        (
            CALICO,
            [
                "types: [Egress]",
                "namespaceSelector: name == 'kube-system', egress: [{action: Allow}]",
            ],
            [],
        ),
        (CALICO, ["ingress: [{action: Deny}], egress: [{action: Deny}]"], ["ingress", "egress"]),
        (
            CILIUM,
            [f"endpointSelector: {{}}, egressDeny: [{MAIL}], enableDefaultDeny: {{egress: false}}"],
            [],
        ),
        (CILIUM, ["endpointSelector: {}, ingress: [{}]"], ["ingress"]),
        (CILIUM, ["endpointSelector: {}, egressDeny: [{toEntities: [all]}]"], ["egress"]),
        (CILIUM, ["endpointSelector: {}, ingress: [{fromEntities: [cluster]}]"], []),
        (CILIUM, ["endpointSelector: {}, ingress: [{}], enableDefaultDeny: {ingress: false}"], []),
        (CILIUM, [f"endpointSelector: {OTHERS}, ingress: [{{}}]"], []),
        (ADMIN, [f"subject: {{namespaces: {{}}}}, {DENY}"], ["egress"]),
        (ADMIN, [f"subject: {{namespaces: {OTHERS}}}, {DENY}"], []),
        (
            ADMIN,
            [
                f"subject: {{namespaces: {{}}}}, {body}"
                for body in (DENY, DENY.replace("Deny", "Pass"))
            ],
            [],
        ),
    ],
)
def test_the_directions_that_cut_off_the_system(kind, specs, directions):
    head = "apiVersion: {}\nkind: {}".format(*kind.split())
    text = "---\n".join(
        f"{head}\nmetadata: {{name: p{i}}}\nspec: {{{spec}}}\n" for i, spec in enumerate(specs)
    )
    findings = linter.lint(files.Texts([files.Text("a.yaml", text)])).findings
    assert [f.code.partition(":")[2] for f in findings if f.rule.id == "LNT-119"] == directions


@pytest.mark.parametrize(("action", "is_reported"), [("Deny", True), ("Pass", False)])
def test_a_tier_that_passes_denies_nothing_by_default(action, is_reported):
    head = "apiVersion: crd.projectcalico.org/v1\nmetadata: {name: audit}\nkind:"
    tier = f"{head} Tier\nspec: {{defaultAction: {action}}}\n"
    text = (
        f"{tier}---\n{head} GlobalNetworkPolicy\nspec: {{tier: audit, egress: [{{action: Log}}]}}\n"
    )
    findings = linter.lint(files.Texts([files.Text("a.yaml", text)])).findings
    assert any(finding.rule.id == "LNT-119" for finding in findings) is is_reported
