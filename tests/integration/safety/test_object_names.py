"""Every name that the API server accepts can be read, saved, changed, linted and backed up."""

from __future__ import annotations

import json
import random
from datetime import date

import pytest

from pytest_k8sha.clusters.providers.local.nodes import connect
from pytest_k8sha.clusters.providers.twin import snapshot_file
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.exit_codes import NOTHING_EVALUATED
from pytest_k8sha.core.kubernetes.names import is_path_segment
from pytest_k8sha.experiments.backups.manifests import backup
from pytest_k8sha.results import exceptions
from pytest_k8sha.results.exceptions import exceptions_file
from pytest_k8sha.results.findings import stable
from tests.integration.helpers.commands import Home

API = "rbac.authorization.k8s.io/v1"
CHARACTERS = "aZ.:-_ ?#\\\"'*{}$&+/%\t\n\r\x00\x1b\x7f\x85\xa0é\u200b\u2028\u2029\u202e\ufeff名🙂"
_random = random.Random(7)  # noqa: S311
NAMES = sorted(
    {
        *(".", "..", "...", "On Call", "On\xa0Call", "a%20b", "long" * 2000),
        *(f"a{character}b" for character in CHARACTERS),
        *("".join(_random.choices(CHARACTERS, k=_random.randint(1, 6))) for _ in range(40)),
    }
)
VALID = list(filter(is_path_segment, NAMES))


def role(name, rules=()):
    return {
        "apiVersion": API,
        "kind": "ClusterRole",
        "metadata": {"name": name},
        "rules": list(rules),
    }


@pytest.fixture(scope="module")
def roles(local_cluster, tmp_path_factory):
    """The cluster has a ClusterRole with each name that its API server accepts."""
    resource = connect(local_cluster.kubeconfig, tmp_path_factory.mktemp("private")).resource(
        API, "ClusterRole"
    )
    created = []
    try:
        for name in NAMES:
            try:
                created.append(resource.create(role(name))["metadata"]["name"])
            except ApiError as error:
                if error.status != 422:
                    raise
        yield {name: resource.get(name) for name in created}
    finally:
        for name in created:
            resource.delete(name)


def test_the_rule_is_that_of_the_api_server(roles):
    assert list(roles) == VALID == [obj["metadata"]["name"] for obj in roles.values()]


def test_a_snapshot_opens_and_a_change_is_rehearsed_on_it(roles, local_cluster, tmp_path):
    home, env = Home(tmp_path), {"KUBECONFIG": str(local_cluster.kubeconfig)}
    done = home.run("snapshot", "--cluster=prod=context", "prod.jsonl", **env)
    assert done.code == 0, done.stderr
    saved = snapshot_file.load(home.work / "prod.jsonl")["clusterroles.rbac.authorization.k8s.io"]
    assert {obj["metadata"]["name"] for obj in saved} >= set(roles)
    rule = {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"]}
    items = [*(role(name, [rule]) for name in roles), role("New #1?")]
    (home.work / "change.json").write_text(
        json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
    )
    # They are valid, and no rule applies.
    assert home.run("lint", "change.json").code == NOTHING_EVALUATED
    done = home.run("whatif", "--snapshot=prod.jsonl", "--change=change.json", "--json")
    assert done.code == 0, done.stdout[-3000:] + done.stderr


def test_a_backup_opens(roles, local_cluster, tmp_path):
    home = Home(tmp_path)
    done = home.run("backup", "manifests", "local", "--out=saved", **local_cluster.env)
    assert done.code == 0, done.stderr
    assert {key.name for key in backup.read(home.work / "saved").objects} >= set(roles)


def test_an_exception_keeps_its_subject(tmp_path):
    fields = {
        "check": "OWN-RBA-001",
        "cluster": "prod",
        "code": "c",
        "reason": "r",
        "owner": "o",
        "until": date.max,
    }
    rules = [exceptions.Rule(subject=stable(f"ClusterRole {name}"), **fields) for name in VALID]
    rules = list({rule.subject: rule for rule in rules}.values())
    exceptions_file.add(tmp_path / "exceptions.yaml", rules)
    assert exceptions.read(tmp_path / "exceptions.yaml") == rules
