"""Compares AVL-RUN-002 with the labels that Argo CD gives to the test objects of its health checks."""

from __future__ import annotations

import json
import re
from collections import defaultdict
from datetime import UTC, datetime

import pytest
import yaml

from pytest_k8sha.clusters.kube.listing.summaries import summarize
from pytest_k8sha.clusters.providers.twin.resources import BUILT_IN_GROUPS
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.models.diagnosis import findings, unknown_status
from pytest_k8sha.models.diagnosis.state import ClusterState
from tests import third_party
from tests.unit.models.diagnosis.test_health import HOUR, NOW

TIMESTAMP = re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)")


def state_with(file):
    """Returns a cluster with only the object of a file, an hour after its last timestamp."""
    document = next(filter(None, yaml.load_all(file.read_bytes(), yaml.CSafeLoader)))
    text = json.dumps(document, default=lambda moment: moment.isoformat())
    changed = max(map(seconds_or_zero, TIMESTAMP.findall(text)), default=0) or NOW

    # Some files lack what an API server always returns.
    obj = json.loads(text)
    metadata = obj.setdefault("metadata", {})
    metadata.setdefault("name", "a")
    if not metadata.get("creationTimestamp"):
        metadata["creationTimestamp"] = datetime.fromtimestamp(changed, UTC).isoformat()

    # The labels describe the status. After the hour, any deletion would be reported as stuck instead.
    metadata.pop("deletionTimestamp", None)

    if group_of(obj) not in BUILT_IN_GROUPS or obj["kind"] == "CustomResourceDefinition":
        obj = summarize(obj, obj["apiVersion"], obj["kind"])
    return ClusterState(changed + HOUR, {(group_of(obj), obj["kind"]): [obj]})


def outcome_of(file):
    state = state_with(file)
    if any(finding.is_failed for finding in findings.of_status(state)):
        return "reported"
    return "named" if any(unknown_status.custom_resources(state)) else "passed"


@pytest.fixture(scope="module")
def outcomes():
    by_label = defaultdict(list)
    for index in third_party.data("argo-cd-health").rglob("health_test.yaml"):
        is_gloo = index.parent.parent.name.endswith(".solo.io")
        for case in yaml.load(index.read_bytes(), yaml.CSafeLoader)["tests"]:
            label = case["healthStatus"]["status"]
            if label in {"Degraded", "Healthy"}:
                key = "Degraded, Gloo" if is_gloo and label == "Degraded" else label
                by_label[key].append(outcome_of(index.parent / case["inputPath"]))

    for label, results in by_label.items():
        print(label, {result: results.count(result) for result in sorted(set(results))})  # noqa: T201 - the figures
    return by_label


def test_nine_in_ten_degraded_objects_are_reported(outcomes):
    degraded = outcomes["Degraded"]
    assert len(degraded) == 298
    assert degraded.count("reported") >= 0.9 * len(degraded)


def test_at_most_one_in_a_hundred_healthy_objects_is_reported(outcomes):
    healthy = outcomes["Healthy"]
    assert len(healthy) == 319
    assert healthy.count("reported") <= 0.01 * len(healthy)


def test_the_degraded_objects_of_gloo_are_named(outcomes):
    assert set(outcomes["Degraded, Gloo"]) == {"named"}
