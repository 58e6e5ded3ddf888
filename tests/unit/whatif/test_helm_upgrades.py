"""When the rules of Helm apply to a change. tests/integration/charts compares them with the real programs."""

from __future__ import annotations

import pytest
import yaml

from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.whatif.change import manifests, pruning, scaling
from pytest_k8sha.whatif.change.chart_output import Origin, origin_of
from pytest_k8sha.whatif.change.releases import Rendering, Upgrade
from tests.unit.whatif.test_change_rules import keyed, obj

TEMPLATE = Origin("shop")
IN_CRDS = Origin("shop", is_in_crds=True)
UNKNOWN = Origin()
WEB = obj("web")
EXTRA = obj("extra")
CRD = obj("queues.example.com", "CustomResourceDefinition", "")


def installed(manifest, **metadata):
    owner = {"meta.helm.sh/release-name": "shop", "meta.helm.sh/release-namespace": "shop"}
    tracking = {"annotations": owner, "labels": {"app.kubernetes.io/managed-by": "Helm"}}
    return manifest | {"metadata": manifest["metadata"] | tracking | metadata}


def rendering(*objects, origin=TEMPLATE, crds=()):
    origins = dict.fromkeys(keyed(*objects), origin) | dict.fromkeys(keyed(*crds), IN_CRDS)
    return Rendering(keyed(*objects, *crds), origins)


def outcomes(findings):
    return [finding.code or str(finding.verdict) for finding in findings]


@pytest.mark.parametrize(
    ("path", "origins"),
    [
        ("shop/crds/all.yaml", [IN_CRDS, IN_CRDS]),
        ("shop/charts/db/crds/all.yaml", [IN_CRDS, IN_CRDS]),
        ("shop/templates/crds/all.yaml", [TEMPLATE, UNKNOWN]),
        ("shop/charts/crds/templates/all.yaml", [TEMPLATE, UNKNOWN]),
        ("https://example.com/crds/all.yaml", [UNKNOWN, UNKNOWN]),
    ],
)
def test_a_comment_covers_one_template_or_a_whole_file_of_crds(tmp_path, path, origins):
    (tmp_path / "all.yaml").write_text(f"---\n# Source: {path}\n{yaml.safe_dump_all([WEB, EXTRA])}")
    loaded = manifests.load(tmp_path)

    assert loaded == [WEB, EXTRA]
    assert [origin_of(manifest) for manifest in loaded] == origins


@pytest.mark.parametrize("base", [rendering(WEB, CRD), None])
def test_a_definition_that_moves_to_crds_is_pruned(base):
    live = keyed(installed(WEB), installed(CRD))
    upgrade = Upgrade(live, rendering(WEB, crds=[CRD]), base)

    plan = pruning.plan(live, upgrade.desired, upgrade.previous if base else None)
    assert plan.deleted == [Key.of(CRD)]


@pytest.mark.parametrize(
    ("live", "is_applied"),
    [
        ([installed(WEB)], False),
        ([], True),
        ([WEB], True),
        ([installed(WEB, labels={"argocd.argoproj.io/instance": "shop"})], True),
    ],
    ids=["upgrade", "installation", "kubectl", "argo-cd"],
)
def test_only_an_upgrade_by_helm_ignores_crds(live, is_applied):
    upgrade = Upgrade(keyed(*live), rendering(WEB, crds=[CRD]), rendering(WEB))

    assert (Key.of(CRD) in upgrade.desired) is is_applied
    assert outcomes(upgrade.effects()) == ([] if is_applied else ["not evaluated"])


@pytest.mark.parametrize(
    ("existing", "base", "expected"),
    [
        (EXTRA, rendering(WEB), ["not-in-release"]),
        (EXTRA, rendering(WEB, origin=Origin("earlier-name")), ["not-in-release"]),
        (installed(EXTRA, labels={}), rendering(WEB), ["not-in-release"]),
        (installed(EXTRA), rendering(WEB), []),
        (EXTRA, rendering(WEB, EXTRA), []),
        (EXTRA, None, ["inconclusive"]),
    ],
)
def test_an_object_that_enters_a_release_needs_its_metadata(existing, base, expected):
    upgrade = Upgrade(keyed(installed(WEB), existing), rendering(WEB, EXTRA), base)
    assert outcomes(upgrade.effects()) == expected


@pytest.mark.parametrize(("plain", "expected"), [([], ["not-in-release"]), ([obj("plain")], [])])
def test_manifests_without_comments_are_a_chart_if_helm_deployed_them_all(plain, expected):
    live = keyed(installed(WEB), EXTRA, CRD, *plain)
    base = rendering(WEB, *plain, origin=UNKNOWN)
    change = rendering(WEB, EXTRA, CRD, *plain, origin=UNKNOWN)
    assert outcomes(Upgrade(live, change, base).effects()) == expected


@pytest.mark.parametrize(
    ("previous", "current", "declared", "minimum", "expected"),
    [
        (1, 3, 1, 1, ["replicas-reset"]),
        (None, 3, 2, 1, ["replicas-reset"]),
        (1, 1, 1, 3, ["replicas-reset"]),
        (4, 3, 4, 1, ["inconclusive"]),
        (3, 3, 2, 1, []),
        (1, 3, 3, 1, []),
        (None, 3, None, 1, []),
    ],
)
def test_replicas_are_reported_if_an_upgrade_undoes_the_autoscaler(
    previous, current, declared, minimum, expected
):
    def workload(replicas):
        return obj("db", "StatefulSet", spec={"replicas": replicas})

    limits = {"scaleTargetRef": {"kind": "StatefulSet", "name": "db"}, "minReplicas": minimum}
    autoscaler = obj("db", "HorizontalPodAutoscaler", spec=limits)
    live = keyed(installed(WEB), installed(workload(current)), autoscaler, EXTRA)
    upgrade = Upgrade(live, rendering(WEB, workload(declared)), rendering(WEB, workload(previous)))
    autoscaled = scaling.autoscalers(live)

    assert outcomes(scaling.effects(upgrade, [Key.of(WEB)], autoscaled)) == expected
    assert outcomes(scaling.effects(upgrade, [Key.of(EXTRA)], autoscaled)) == []
