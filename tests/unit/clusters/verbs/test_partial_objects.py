"""Partial objects match as in KUTTL, and a file that would assert nothing is refused."""

from __future__ import annotations

import pytest

from pytest_k8sha.clusters.verbs import conditions
from pytest_k8sha.clusters.verbs.partial_objects import AssertFile, difference
from pytest_k8sha.core.errors import FileProblems

ACTUAL = {"spec": {"replicas": 1, "ports": [{"port": 80, "name": "web"}, {"port": 443}]}}
POD = "{apiVersion: v1, kind: Pod, status: {phase: Running}}\n"
TEST_ASSERT = "---\napiVersion: kuttl.dev/v1beta1\nkind: TestAssert\n"


@pytest.mark.parametrize(
    ("spec", "field"),
    [
        ({"replicas": 1}, ""),
        ({"ports": [{"port": 80}, {}]}, ""),
        ({"replicas": "1"}, ".spec.replicas"),
        ({"replicas": True}, ".spec.replicas"),
        ({"replicas": {}}, ".spec.replicas"),
        ({"paused": None}, ".spec.paused"),
        ({"ports": [{"port": 80}]}, ".spec.ports"),
        ({"ports": [{"port": 443}, {"port": 80}]}, ".spec.ports[0].port"),
    ],
)
def test_the_first_field_that_differs_is_named(spec, field):
    assert difference({"spec": spec}, ACTUAL).partition(" ")[0] == field


def test_a_difference_shows_no_secret():
    text = difference({"data": {"dsn": "eGsyOWZx"}}, {"data": {"dsn": "MHp6cTlm"}})

    assert ".data.dsn" in text
    assert "eGsyOWZx" not in text
    assert "MHp6cTlm" not in text


@pytest.mark.parametrize(("observed", "matches"), [(1, False), (2, True)])
def test_only_the_status_of_the_current_generation_matches(observed, matches):
    obj = {"metadata": {"generation": 2}, "status": {"observedGeneration": observed, "ready": 3}}

    assert conditions.parse({"status": {"ready": 3}}).judge(obj)[0] is matches


def test_a_file_gives_its_objects_and_its_timeout(tmp_path):
    path = tmp_path / "assert.yaml"
    path.write_text(POD + TEST_ASSERT + "timeout: 7\n---\n")

    file = AssertFile.read(path)

    assert [obj["kind"] for obj in file.objects] == ["Pod"]
    assert file.timeout == 7


@pytest.mark.parametrize(
    ("text", "field"),
    [
        ("# empty", ""),
        ("- a list", ""),
        ("a text", ""),
        (TEST_ASSERT, ""),
        ("kind: Pod", "apiVersion"),
        ("{apiVersion: v1, kind: Pod, metadata: {name: 1}}", "metadata.name"),
        (POD + TEST_ASSERT + "timeout: soon", "timeout"),
        (POD + TEST_ASSERT + "commands: [{script: 'false'}]", "commands"),
    ],
)
def test_an_invalid_file_is_refused(tmp_path, text, field):
    path = tmp_path / "assert.yaml"
    path.write_text(text)

    with pytest.raises(FileProblems) as refusal:
        AssertFile.read(path)

    assert [problem.field for problem in refusal.value.problems] == [field]
