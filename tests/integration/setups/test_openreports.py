"""A real API server accepts the OpenReports files of each command under the upstream CRDs."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from pytest_k8sha.results.formats import openreports
from tests.unit.lint.web_manifests import SERVICE, WEB

if TYPE_CHECKING:
    from tests.integration.setups.helpers.lab import Lab


def stored(lab: Lab, text: str) -> list[dict[str, Any]]:
    """Creates each report with strict field validation, and returns what the server kept of it."""
    lab.install_crds("openreports")
    kinds = {
        kind.kind: kind
        for kind in lab.cluster.client.discovery.kinds
        if kind.group == "openreports.io"
    }
    reports = json.loads(text)["items"]
    for report in reports:
        path = kinds[report["kind"]].path(report["metadata"].get("namespace"))
        answer = lab.cluster.client.request(
            "POST", path, body=report, query={"fieldValidation": "Strict"}
        )
        assert (answer["results"], answer["summary"]) == (report["results"], report["summary"])
    return reports


def test_the_reports_of_run_and_check(lab: Lab) -> None:
    lab.apply(WEB.replace("  name: web\nspec", "  name: web\n  namespace: default\nspec"))
    lab.apply(SERVICE % ("web, namespace: default", "web"))
    file = lab.home.work / "reports.json"
    lab.run("AVL-WRK-001", "AVL-HPA-001", "--openreports", str(file))
    cluster, default = stored(lab, file.read_text())
    assert (cluster["kind"], default["kind"], default["summary"]["fail"]) == (
        "ClusterReport",
        "Report",
        1,
    )
    file.unlink()
    lab.home.run("check", "--context", "lab", "--openreports", file, KUBECONFIG=str(lab.kubeconfig))
    assert stored(lab, file.read_text())[0]["summary"]["pass"]


def test_the_largest_report_of_the_linter(lab: Lab) -> None:
    """An object whose namespace is invalid is in the ClusterReport."""
    texts = [WEB.replace("web", f"web-{number}") for number in range(900)]
    texts.append(WEB.replace("  name: web\nspec", "  name: web\n  namespace: No_Name\nspec"))
    file = lab.home.work / "web.yaml"
    file.write_text("---\n".join(texts))
    cluster, default = stored(
        lab, lab.home.run("lint", file, "-n", "default", "--format", "openreports").stdout
    )
    assert cluster["summary"]["fail"]
    assert len(json.dumps(default)) > 0.95 * openreports.MAX_SIZE
    assert sum(default["summary"].values()) > len(default["results"])
