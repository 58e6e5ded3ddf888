"""No free text of the good set-ups and the mutants reaches the output of the linter or of a read-only check."""

from __future__ import annotations

import inspect
import json
import re
from collections import Counter
from types import SimpleNamespace

import pytest

from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.clusters.kube.transport.retries import Retries
from pytest_k8sha.clusters.providers.twin.redaction import redact_all
from pytest_k8sha.core.catalogue.declaration import spec_of
from pytest_k8sha.core.catalogue.system_checks import checks_by_id
from pytest_k8sha.core.errors import K8shaError, NotEvaluated
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.safety import free_text
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups.plan import Plan
from pytest_k8sha.lint import linter, output
from pytest_k8sha.lint.sources.files import Text, Texts
from tests.canaries import TIMES, Canaries, set_ups

OWNERS = sorted({name.partition("/")[0] for name in set_ups()})


def of(owner):
    return {name: set_up for name, set_up in set_ups().items() if name.startswith(f"{owner}/")}


def lint(objects):
    return linter.lint(Texts([Text("objects.yaml", "\n---\n".join(map(json.dumps, objects)))]))


def printed(result):
    return "\n".join(
        [*output.text(result), json.dumps(output.as_dict(result)), json.dumps(output.sarif(result))]
    )


class ListsOnly(SimpleNamespace):
    def __getattr__(self, name):
        raise NotEvaluated(f"the stand-in has no {name}")


def stand_in(objects):
    """A cluster that only lists the objects."""

    def resource(version, kind):
        def listed(namespace="", each_page=lambda _: None, **_):
            matches = [
                obj for obj in objects if (obj["apiVersion"], obj["kind"]) == (version, kind)
            ]
            page = [obj for obj in matches if namespace in {"", obj["metadata"].get("namespace")}]
            each_page(page)
            return page

        def find(name, namespace=""):
            return next((obj for obj in listed(namespace) if obj["metadata"]["name"] == name), None)

        return SimpleNamespace(
            list=listed, find=find, get=lambda *name: find(*name) or {"metadata": {}}
        )

    for obj in objects:
        obj["metadata"] |= {
            "uid": obj["metadata"].get("name"),
            "creationTimestamp": "2026-01-01T00:00:00Z",
        }
    served = dict.fromkeys(
        (*obj["apiVersion"].rpartition("/")[::2], obj["kind"]) for obj in objects
    )
    kinds = [
        Kind(group, v, kind, f"{kind.lower()}s", True, frozenset({"list"}))
        for group, v, kind in served
    ]
    discovery = SimpleNamespace(preferred=kinds, kinds=kinds, unavailable={})
    client = ListsOnly(resource=resource, retries=Retries(), discovery=discovery)
    # asks for the server's time.
    client.request = lambda *_, **__: {"metadata": {"creationTimestamp": TIMES["now"]}}
    capabilities = SimpleNamespace(missing=lambda _: [])
    return ListsOnly(
        name="test",
        resource=resource,
        kinds=kinds,
        client=client,
        snapshot=Snapshot(client),
        capabilities=capabilities,
    )


def judged(objects, checks):
    """Returns the findings of the systems' read-only checks that need only lists of objects."""
    values = {"cluster": stand_in(objects), "namespaces": [], "restore_plan": Plan()}
    values["request"] = SimpleNamespace(getfixturevalue=values.__getitem__)
    findings = []
    for function in (checks_by_id()[check][1] for check in checks if check in checks_by_id()):
        names = inspect.signature(function).parameters.keys()
        if spec_of(function).impact is Impact.OBSERVE and names <= {*values, "judge"}:
            judge, error = Judge(), None
            try:
                function(**{name: (values | {"judge": judge})[name] for name in names})
            except K8shaError as caught:
                error = caught
            findings += [finding.as_dict() for finding in judge.findings]
            findings.append(
                {"verdict": "", "reason": judge.conclude(error)[1], "tables": judge.tables}
            )
    return findings


@pytest.mark.parametrize(
    "step", [10, pytest.param(1, marks=pytest.mark.slow)], ids=["every-tenth", "all"]
)
@pytest.mark.parametrize("owner", OWNERS)
def test_the_linter_prints_no_canary_and_its_findings_stay(owner, step):
    leaks, lost = {}, {}
    for name, (objects, _) in list(of(owner).items())[::step]:
        valid, invalid = Canaries(), Canaries(keep_valid=False)
        result = lint(valid.plant(objects))
        leaks |= valid.leaks(printed(result)) | invalid.leaks(printed(lint(invalid.plant(objects))))
        before, after = (
            Counter((f.rule.id, f.code) for f in one.findings) for one in (lint(objects), result)
        )
        if before - after:
            lost[name] = before - after
    assert leaks == {}
    assert lost == {}


@pytest.mark.parametrize("owner", OWNERS)
def test_the_checks_of_systems_print_no_canary(owner):
    leaks = {}
    for objects, checks in of(owner).values():
        for canaries in (Canaries(), Canaries(keep_valid=False)):
            leaks |= canaries.leaks(
                json.dumps(judged(canaries.plant(objects), checks), default=str)
            )
    assert leaks == {}


def test_snapshots_keep_no_canary():
    """They keep the fields of built-in kinds whose schema is known, so only free text has canaries."""
    leaks = {}
    for objects, _ in set_ups().values():
        canaries = Canaries()
        leaks |= canaries.leaks(json.dumps(redact_all(canaries.plant(objects))))
    assert leaks == {}


def joined(value):
    if isinstance(value, dict):
        return {key: joined(item) for key, item in value.items()}
    if not isinstance(value, list):
        return value
    return (
        " ".join(value)
        if all(isinstance(item, str) for item in value)
        else list(map(joined, value))
    )


def test_values_of_the_wrong_type_are_not_printed():
    """Each list of strings becomes one string, and each canary a number."""
    leaks = {}
    for objects, _ in (
        set_ups()[name]
        for name in ("core/good", "core/serving", "redis/sentinel", "postgres/backup")
    ):
        canaries = Canaries(keep_valid=False)
        planted = canaries.plant(objects)
        numbers = re.sub(r'"zq(\d+)jx"', r"777\g<1>777", json.dumps(planted))
        for result in (lint([joined(obj) for obj in planted]), lint(json.loads(numbers))):
            assert "LNT-002" in {finding.rule.id for finding in result.findings}
            leaks |= canaries.leaks(re.sub(r"777(\d+)777", r"zq\1jx", printed(result)))
    assert leaks == {}


def test_without_redaction_the_canaries_are_found(monkeypatch):
    """The positive control, for a probe's query in the linter, and for the statuses of the systems."""
    for name in ("redact_path", "redact_message"):
        monkeypatch.setattr(free_text, name, lambda text, **_: text)
    canaries = Canaries()
    objects = next(objects for objects, checks in set_ups().values() if checks == ["AVL-PRB-002"])
    assert [
        field
        for field in canaries.leaks(printed(lint(canaries.plant(objects))))
        if field.endswith("probe query")
    ]
    canaries = Canaries(keep_valid=False)
    leaking = {
        name.partition("/")[0]
        for name, (objects, checks) in set_ups().items()
        if not name.startswith("core/")
        and canaries.leaks(json.dumps(judged(canaries.plant(objects), checks), default=str))
    }
    assert leaking >= {"calico", "capsule", "cilium", "consul", "hnc", "rook", "submariner"}
