"""The upgrades that users really make, and charts that need more of a cluster, with the real Helm 3 and Helm 4."""

from __future__ import annotations

import pytest

from tests.chart_sources import contents
from tests.integration.charts.test_upgrades import MONITOR, POD_HOOK, home, run_repository
from tests.integration.helpers.release_charts import CRD, MUTANTS, path_with_helm, results, variant

__all__ = ["home"]

pytestmark = pytest.mark.timeout(1200)

TOKEN = "made-up-4711"
CLAIM = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: cache}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
"""
QUEUE = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: queue}
spec:
  serviceName: queue
  selector: {matchLabels: {app: queue}}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}
  template:
    metadata: {labels: {app: queue}}
    spec: {nodeSelector: {pool: queues}, containers: [{name: queue, image: "example.com/queue:1"}]}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
"""
GUARDED = """
{{ if .Capabilities.APIVersions.Has "monitoring.example.org/v1/Scrape" }}
%s
{{ else }}{{ fail "install the operator first" }}{{ end }}
{{ if .Capabilities.APIVersions.Has "rival.example.org/v1" }}{{ fail "remove the other operator" }}{{ end }}
"""
POLICY = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: all}, spec: {podSelector: {}}}"
RENAMED_VALUE = {
    "old/ci/disk-values.yaml": "disk: true",
    "new/ci/disk-values.yaml": "volume: true",
    "old/templates/cache.yaml": "{{ if .Values.disk }}" + CLAIM + "{{ end }}",
    "new/templates/cache.yaml": "{{ if .Values.volume }}" + CLAIM + "{{ end }}",
}
EMPTY_DIR = {
    "volumeClaimTemplates": None,
    "template": {"spec": {"volumes": [{"name": "data", "emptyDir": {}}]}},
}
NOT_UPGRADED = ("inconclusive", "upgrade-fails")


def changed(template, old, new):
    return {"old/templates/a.yaml": template, "new/templates/a.yaml": template.replace(old, new)}


def failed(*codes):
    return {("failed", code) for code in codes}


def with_old_value(action):
    return {**RENAMED_VALUE, "new/templates/a.yaml": "{{ if .Values.disk }}" + action + "{{ end }}"}


CASES = [
    (variant("value-renamed", files=RENAMED_VALUE), failed("claim-deleted")),
    (variant("old-value-rejected", files=with_old_value('{{ fail "rename disk" }}')), set()),
    (
        variant("old-value-breaks", files=with_old_value("{{ .Values.disk.size }}")),
        {*failed("helm-fails:upgrade"), NOT_UPGRADED},
    ),
    (
        variant(
            "refusal-hides-loss",
            patch=MUTANTS["selector-changed"].patch,
            files=changed(CLAIM, "cache", "files"),
        ),
        failed("refused:spec.selector", "claim-deleted"),
    ),
    (
        variant("replacement-deletes-claim", files=changed(QUEUE, "1Gi", "2Gi")),
        failed("refused:spec.volumeClaimTemplates", "claim-deleted"),
    ),
    (
        variant("empty-dir", patch=[{"kind": "StatefulSet", "patch": {"spec": EMPTY_DIR}}]),
        failed("refused:spec.volumeClaimTemplates", "claim-abandoned"),
    ),
    (
        variant("claim-refused", files=changed(CLAIM, "Once", "Many")),
        {*failed("refused:spec", "claim-deleted"), NOT_UPGRADED},
    ),
    (
        variant(
            "node-pools",
            files={
                "both/templates/a.yaml": QUEUE,
                "both/templates/hook.yaml": POD_HOOK.replace("post-upgrade", "pre-install").replace(
                    "spec: {", "spec: {nodeSelector: {pool: jobs}, "
                ),
            },
        ),
        set(),
    ),
    (
        variant("pool-changed", files=changed(QUEUE, "queues", "qeues")),
        {("inconclusive", "new-node-labels")},
    ),
    (variant("api-required", files={"both/templates/a.yaml": GUARDED % MONITOR}), set()),
    (
        variant("group-left", files=changed(POLICY, "networking.k8s.io", "example.org")),
        {*failed("api-not-served:example.org/v1"), NOT_UPGRADED},
    ),
    (
        variant("unknown-version", files=changed(MONITOR, "/v1", "/v2")),
        {("inconclusive", "api-unknown")},
    ),
    (
        variant(
            "only-upgrades",
            files={
                "both/templates/crd.yaml": CRD,
                "new/templates/a.yaml": "{apiVersion: example.com/v1, kind: Wheel, metadata: {name: a}}",
            },
        ),
        failed("api-not-served:example.com/v1"),
    ),
    (
        variant(
            "token-refused",
            files={
                "both/ci/values.yaml": f"env: [{{name: API_TOKEN, value: {TOKEN}}}]",
                "new/values.schema.json": '{"properties": {"env": {"items": {"properties": '
                '{"value": {"pattern": "^x"}}}}}}',
            },
        ),
        {*failed("helm-fails:upgrade"), NOT_UPGRADED},
    ),
]


@pytest.fixture(scope="module", params=[3, 4], ids="helm{}".format)
def out(request, home, tmp_path_factory):
    """The output folder of one run with all charts. It also has the terminal's output."""
    folder = tmp_path_factory.mktemp("users")
    done = run_repository(
        home, folder, [chart for chart, _ in CASES], path_with_helm(request.param)
    )
    assert done.code == 1, done.stdout + done.stderr

    (folder / "out" / "terminal.txt").write_text(done.stdout + done.stderr)
    return folder / "out"


@pytest.mark.parametrize(("chart", "expected"), CASES, ids=[chart.name for chart, _ in CASES])
def test_the_chart_has_exactly_its_findings(out, chart, expected):
    findings = [finding for result in results(out).values() for finding in result["findings"]]
    own = [finding for finding in findings if f" {chart.name}" in finding["subject"]]
    assert own

    reported = [finding for finding in own if finding["verdict"] in {"failed", "inconclusive"}]
    assert {(finding["verdict"], finding["code"]) for finding in reported} == expected, reported


def test_a_token_that_the_schema_refuses_is_not_shown(out):
    assert TOKEN.encode() not in b"".join(contents(out).values())


@pytest.mark.usefixtures("out")
def test_the_added_nodes_are_removed(home):
    assert len(home.kept("c").resource("v1", "Node").list()) == 3
