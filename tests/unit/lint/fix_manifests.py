"""Manifests for the tests of the linter's fixes."""

from __future__ import annotations

import json
from typing import Any

import yaml

LABELS = {"matchLabels": {"app": "web"}}


def obj(version: str, kind: str, name: str = "web", **fields: Any) -> dict[str, Any]:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def deployment(pod: dict[str, Any], replicas: Any = 3, **rolling: Any) -> dict[str, Any]:
    container = {"name": "web", "image": "web:1", "ports": [{"containerPort": 80}]}
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container], **pod}}
    spec = {
        "replicas": replicas,
        "selector": LABELS,
        "strategy": {"rollingUpdate": rolling},
        "template": template,
    }
    return obj("apps/v1", "Deployment", spec=spec)


def budget(**bound: Any) -> dict[str, Any]:
    return obj(
        "policy/v1",
        "PodDisruptionBudget",
        spec={"selector": LABELS, **(bound or {"maxUnavailable": 1})},
    )


QUOTA = obj("v1", "ResourceQuota", spec={"hard": {"pods": 3}})


def as_yaml(*objects: dict[str, Any]) -> str:
    """Without the anchors that PyYAML writes for a repeated value."""
    return yaml.safe_dump_all(json.loads(json.dumps(objects)))
