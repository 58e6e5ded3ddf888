"""`k8sha lint --fix` changes only what is safe in the manifest, and keeps the rest of the file."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.lint import fixes
from pytest_k8sha.lint.chaos.linter import fix_file
from pytest_k8sha.lint.engine import fixer
from pytest_k8sha.lint.engine.finding import LintFinding
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from tests.unit.lint.fix_manifests import LABELS, QUOTA, as_yaml, budget, deployment, obj

SPREAD = {
    "labelSelector": LABELS,
    "topologyKey": "zone",
    "maxSkew": 1,
    "whenUnsatisfiable": "DoNotSchedule",
}
HONOR = {**SPREAD, "nodeTaintsPolicy": "Honor"}
ANTI_AFFINITY = {
    "affinity": {
        "podAntiAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [
                {"topologyKey": "zone", "labelSelector": LABELS}
            ]
        }
    }
}
HOST_PORT = {
    "containers": [
        {"name": "web", "image": "web:1", "ports": [{"containerPort": 80, "hostPort": 80}]}
    ]
}
VOLUME = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}


def claim(mode: str) -> dict[str, Any]:
    return obj("v1", "PersistentVolumeClaim", "data", spec={"accessModes": [mode]})


def fixed(tmp_path: Path, content: str | bytes) -> bytes:
    """The content after ``--fix``. Each fix that the linter offers must have been written."""
    path = tmp_path / "app.yaml"
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    while offered := [finding for finding in lint(files.read([path])).findings if finding.fixable]:
        assert fixer.write(offered, fixes.is_safe)
    return path.read_bytes()


@pytest.mark.parametrize(
    ("objects", "value"),
    [
        ([deployment({}, maxUnavailable=2), budget()], 1),
        ([deployment({}, maxUnavailable=2, maxSurge=0), budget()], 1),
        ([deployment({}, maxUnavailable=2), budget(), QUOTA], 1),
        ([deployment({}, 10, maxUnavailable="50%"), budget(minAvailable="70%")], 3),
        ([deployment({}, maxUnavailable="100%")], 1),
        ([deployment(VOLUME, maxUnavailable=2), budget(), claim("ReadWriteMany")], 1),
    ],
)
def test_max_unavailable_is_lowered_to_the_budget(
    tmp_path: Path, objects: list[Any], value: int
) -> None:
    """The rollout still needs no surge pod."""
    result = next(yaml.safe_load_all(fixed(tmp_path, as_yaml(*objects))))
    assert result["spec"]["strategy"]["rollingUpdate"]["maxUnavailable"] == value


UNSAFE = {
    "anti-affinity": ("AVL-WRK-006", [deployment(ANTI_AFFINITY, maxUnavailable=2), budget()]),
    "host port": ("AVL-WRK-006", [deployment(HOST_PORT, maxUnavailable=2), budget()]),
    "host network": (
        "AVL-WRK-006",
        [deployment({"hostNetwork": True}, maxUnavailable=2), budget()],
    ),
    "ReadWriteOnce": (
        "AVL-WRK-006",
        [deployment(VOLUME, maxUnavailable=3), claim("ReadWriteOnce")],
    ),
    "unknown claim": ("AVL-WRK-006", [deployment(VOLUME, maxUnavailable=3)]),
    "strict budget": ("AVL-WRK-006", [deployment({}, maxUnavailable=2), budget(minAvailable=3)]),
    "two constraints": (
        "AVL-WRK-006",
        [
            deployment(
                {"topologySpreadConstraints": [HONOR, {**HONOR, "topologyKey": "rack"}]},
                maxUnavailable=3,
            )
        ],
    ),
    "variable": ("AVL-WRK-006", [deployment({}, "${replicas:=3}", maxUnavailable=2), budget()]),
    "minDomains": (
        "AVL-SPR-002",
        [deployment({"topologySpreadConstraints": [{**SPREAD, "minDomains": 3}]})],
    ),
    "surge and anti-affinity": (
        "AVL-SPR-002",
        [deployment({"topologySpreadConstraints": [SPREAD], **ANTI_AFFINITY})],
    ),
    "surge and quota": (
        "AVL-SPR-002",
        [deployment({"topologySpreadConstraints": [SPREAD]}), QUOTA],
    ),
    "rollout and claim": (
        "AVL-SPR-002",
        [deployment({"topologySpreadConstraints": [SPREAD], **VOLUME})],
    ),
}


@pytest.mark.parametrize("case", UNSAFE)
def test_an_unsafe_fix_is_not_applied(tmp_path: Path, case: str) -> None:
    """The finding stays, and its remedy gives the reason."""
    rule, objects = UNSAFE[case]
    text = as_yaml(*objects)
    assert fixed(tmp_path, text).decode() == text
    remedies = [f.remedy for f in lint(files.read([tmp_path])).findings if f.rule.id == rule]
    assert any("(no automatic fix: " in remedy or "(not 0, as " in remedy for remedy in remedies), (
        remedies
    )


@pytest.mark.parametrize(
    "text",
    [
        as_yaml(deployment({}, 1, maxUnavailable=1)),
        as_yaml(deployment({}, maxUnavailable=2), budget()).replace(
            "maxUnavailable: 2", "maxUnavailable: &n 2"
        ),
        as_yaml(obj("v1", "Secret", data={"pin": 1234})),
        as_yaml(obj("v1", "ConfigMap", binaryData={"pin": 1234})),
        as_yaml(obj("v1", "ConfigMap", data={"port": 80}, sops={"mac": "ENC[…]"})),
        as_yaml(
            deployment(
                {
                    "volumes": [
                        {"name": "key", "secret": {"secretName": "key", "defaultMode": "400"}}
                    ]
                }
            )
        ),
        as_yaml(
            deployment(
                {"containers": [{"name": "web", "image": "web:1", "command": "serve --all"}]}
            )
        ),
    ],
    ids=["one replica", "anchor", "base64", "binaryData", "SOPS", "octal mode", "two words"],
)
def test_a_fix_does_not_change_the_meaning(tmp_path: Path, text: str) -> None:
    """A single pod does not get a surge pod, digits do not become base64, mode 400 does not become decimal."""
    assert fixed(tmp_path, text).decode() == text


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
def test_the_encoding_and_line_endings_stay(tmp_path: Path, encoding: str, newline: str) -> None:
    """Also in an added line, and after characters outside of ASCII."""
    before = "\ufeff# größer 🙂\n" + as_yaml(
        deployment({"topologySpreadConstraints": [SPREAD]}, "3")
    )
    after = before.replace("'3'", "3").replace(
        "- labelS", "- nodeTaintsPolicy: Honor\n        labelS"
    )
    result = fixed(tmp_path, before.replace("\n", newline).encode(encoding))
    assert result == after.replace("\n", newline).encode(encoding)


@pytest.mark.parametrize("indent", [None, 2])
def test_json_stays_json(tmp_path: Path, indent: int | None) -> None:
    """kubectl reads a file that begins with a brace as JSON."""

    def listed(*constraints: dict[str, Any]) -> dict[str, Any]:
        return {
            "kind": "List",
            "items": [deployment({"topologySpreadConstraints": list(constraints)})],
        }

    before = listed(SPREAD, {**SPREAD, "topologyKey": "rack", "nodeTaintsPolicy": "Ignore"})
    after = listed(HONOR, {**HONOR, "topologyKey": "rack"})
    assert json.loads(fixed(tmp_path, json.dumps(before, indent=indent))) == after


def test_the_chaos_linter_keeps_utf16_and_json(tmp_path: Path) -> None:
    """It shares the code that writes files."""
    spec = {"action": "Pod-Kill", "mode": "one", "selector": {"namespaces": ["shop"]}}
    text = json.dumps(obj("chaos-mesh.org/v1alpha1", "PodChaos", spec=spec))
    path = tmp_path / "kill.json"
    path.write_bytes(text.encode("utf-16"))
    assert fix_file(path)
    assert path.read_bytes() == text.replace("Pod-Kill", "pod-kill").encode("utf-16")


@pytest.mark.parametrize("unsafe", ["first", "second"])
def test_an_unsafe_edit_does_not_hold_back_the_others_of_its_file(
    tmp_path: Path, unsafe: str
) -> None:
    path = tmp_path / "app.yaml"
    text = as_yaml(obj("v1", "ConfigMap", data={"first": 1, "second": 2}))
    path.write_text(text)

    def offered() -> list[LintFinding]:
        """One finding has an edit that changes another field than its own."""
        findings = [finding for finding in lint(files.read([path])).findings if finding.fixable]
        return [
            replace(finding, field="data.other") if finding.field == f"data.{unsafe}" else finding
            for finding in findings
        ]

    assert len(fixer.write(offered(), fixes.is_safe)) == 1
    assert fixer.write(offered(), fixes.is_safe) == []

    expected = {"first": 1, "second": "2"} if unsafe == "first" else {"first": "1", "second": 2}
    assert yaml.safe_load(path.read_text())["data"] == expected
