"""The login for a first look: its role, the command that writes its kubeconfig, and the messages about its limits."""

from __future__ import annotations

import base64
import json
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import yaml
from click.testing import CliRunner, Result

from pytest_k8sha.checks.failover import fleet
from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.kube import kubeconfig
from pytest_k8sha.clusters.kube.auth import credentials
from pytest_k8sha.clusters.providers.twin.gaps import gaps
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.failover.http_server import Request, Response, Server
from pytest_k8sha.models.fleet.cluster_status import ClusterStatus
from pytest_k8sha.models.fleet.overview import Overview
from pytest_k8sha.results.not_checked import missing_rights
from tests.beside import served

NAME, RBAC = "k8sha-first-look", "rbac.authorization.k8s.io"
NAMESPACE = f"/api/v1/namespaces/{NAME}"
ROLE, BINDING = (
    f"/apis/{RBAC}/v1/{plural}/{NAME}" for plural in ("clusterroles", "clusterrolebindings")
)
Objects = dict[str, Any]


def rbac(*arguments: object) -> Result:
    return CliRunner().invoke(app, ["rbac", *map(str, arguments)])


def sensitive(role: Objects) -> set[str]:
    return {
        word for rule in role["rules"] for word in (*rule["verbs"], *rule.get("resources", ()))
    } & {
        "secrets",
        "impersonate",
    }


@pytest.fixture
def stored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Objects]:
    """The objects of a stand-in for an API server, by path. It refuses to write to a path that is stored as None."""

    def kinds(*names: str) -> Objects:
        entries = [
            {"name": f"{n.lower()}s", "kind": n, "namespaced": n == "ServiceAccount", "verbs": []}
            for n in names
        ]
        return {"resources": entries}

    discovery = {
        "/api": {"versions": ["v1"]},
        "/apis": {
            "groups": [
                {
                    "name": RBAC,
                    "versions": [{"version": "v1"}],
                    "preferredVersion": {"version": "v1"},
                }
            ]
        },
        "/api/v1": kinds("Namespace", "ServiceAccount"),
        f"/apis/{RBAC}/v1": kinds("ClusterRole", "ClusterRoleBinding"),
    }
    objects: Objects = {}

    def answer(request: Request) -> Response:
        path, body = request.path, json.loads(request.body or "{}")
        if request.method == "GET":
            body = discovery.get(path) or objects.get(path)
        elif path.endswith("/token"):
            body = {
                "status": {"token": "issued-token", "expirationTimestamp": "2030-01-01T08:00:00Z"}
            }
        elif request.method == "PUT":
            objects[path] |= body
        elif (path := f"{path}/{body['metadata']['name']}") in objects:
            return Response(
                403, {"kind": "Status", "reason": "Forbidden"}, {"Content-Type": "application/json"}
            )
        elif "dryRun" not in request.query:
            body["metadata"]["uid"] = f"uid-{len(objects)}"
            objects[path] = body
        return Response(
            200 if body else 404, body or {"kind": "Status"}, {"Content-Type": "application/json"}
        )

    with served(Server("127.0.0.1:0", answer)) as server:
        config = {
            "current-context": "prod",
            "clusters": [
                {"name": "c", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}
            ],
            "contexts": [{"name": "prod", "context": {"cluster": "c", "user": "admin"}}],
            "users": [{"name": "admin", "user": {"token": "admin-token"}}],
        }
        (tmp_path / "config").write_text(json.dumps(config))
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
        yield objects


def test_the_role_lacks_only_secrets_and_impersonation() -> None:
    small, full = (
        yaml.safe_load(rbac(*options).stdout) for options in (["--first-look"], ["--full"])
    )
    assert (sensitive(small), sensitive(full)) == (set(), {"secrets", "impersonate"})
    assert small["rules"] == [rule for rule in full["rules"] if not sensitive({"rules": [rule]})]
    assert (small["metadata"]["name"], full["metadata"]["name"]) == (NAME, "k8sha-observe")
    assert sensitive(yaml.safe_load(rbac("--first-look", "--secrets").stdout)) == {"secrets"}


def test_one_command_writes_a_private_kubeconfig(stored: Objects, tmp_path: Path) -> None:
    path = tmp_path / "look"
    done = rbac("--write-kubeconfig", path)
    assert done.exit_code == 0, done.output
    assert set(stored) == {NAMESPACE, ROLE, BINDING, f"{NAMESPACE}/serviceaccounts/{NAME}"}
    # No run takes them for its leftovers.
    assert not [obj for obj in stored.values() if obj["metadata"].get("labels")]
    assert sensitive(stored[ROLE]) == set()
    assert path.stat().st_mode & 0o777 == 0o600
    assert kubeconfig.load(path).config["users"] == [
        {"name": NAME, "user": {"token": "issued-token"}}
    ]
    assert "admin-token" not in path.read_text()
    assert "-token" not in done.output
    assert f"kubectl --context prod delete namespace {NAME}" in done.output


def test_a_second_call_updates_its_own_role_and_overwrites_no_file(
    stored: Objects, tmp_path: Path
) -> None:
    rbac("--write-kubeconfig", tmp_path / "first")
    before = (tmp_path / "first").read_text()
    assert rbac("--write-kubeconfig", tmp_path / "first", "--secrets").exit_code == 2
    assert ((tmp_path / "first").read_text(), sensitive(stored[ROLE])) == (before, set())
    assert rbac("--write-kubeconfig", tmp_path / "second", "--secrets").exit_code == 0
    assert sensitive(stored[ROLE]) == {"secrets"}
    stored[NAMESPACE]["metadata"]["uid"] = "created-again-by-somebody-else"
    assert rbac("--write-kubeconfig", tmp_path / "third").exit_code == 2


@pytest.mark.parametrize(
    "existing",
    [
        *({path: {"metadata": {"name": NAME, "uid": "x"}}} for path in (NAMESPACE, ROLE, BINDING)),
        {ROLE: None},
    ],
)
def test_a_foreign_object_or_a_refusal_changes_nothing(
    stored: Objects, tmp_path: Path, existing: Objects
) -> None:
    stored |= json.loads(json.dumps(existing))
    assert rbac("--write-kubeconfig", tmp_path / "look").exit_code in {2, 3}
    assert stored == existing
    assert not (tmp_path / "look").exists()


@pytest.mark.parametrize(
    ("account", "lifetime", "clusters", "verdict"),
    [
        ("ops:ann", 3600, 1, Verdict.NOT_EVALUATED),
        ("k8sha:observer", 8 * 3600, 2, Verdict.NOT_EVALUATED),
        ("ops:ann", 3600, 2, Verdict.FAILED),
        ("ops:ann", 90 * 86400, 1, Verdict.FAILED),
    ],
)
def test_a_short_lived_token_fails_only_if_a_failover_needs_it(
    account: str, lifetime: int, clusters: int, verdict: Verdict
) -> None:
    ends = clock.epoch() + 1800
    claims = json.dumps(
        {"sub": f"system:serviceaccount:{account}", "iat": ends - lifetime, "exp": ends}
    )
    token = f"e30.{base64.urlsafe_b64encode(claims.encode()).decode()}.x"
    user = credentials.of(
        kubeconfig.Context("prod", {"users": [{"user": {"token": token}}]})
    ).short_lived_user
    judge = Judge()
    fleet.check_credentials(
        Overview(
            [
                ClusterStatus(f"c{n}", credentials_expiry=ends, short_lived_user=user)
                for n in range(clusters)
            ]
        ),
        judge,
    )
    assert {finding.verdict for finding in judge.findings} == {verdict}


@pytest.mark.parametrize("withheld", [[], ["secrets"]])
def test_the_command_for_what_was_not_copied_grants_it_and_no_secret(withheld: list[str]) -> None:
    unread = dict.fromkeys(["orders.acme.io", "issuers.example.com", *withheld], "403 Forbidden")
    sentences = gaps(
        ClusterSnapshot("prod", "v1.34.0", "", unread=unread | {"*.down.io": "discovery failed"}),
        "1.34.0",
    )
    (command,) = (sentence.split("`")[1] for sentence in sentences if "`" in sentence)
    role = yaml.safe_load(rbac(*command.split()[2:]).stdout)
    assert ["acme.io", "example.com"] in [
        rule["apiGroups"] for rule in role["rules"] if rule.get("resources") == ["*"]
    ]
    assert bool(sensitive(role)) is not bool(withheld)


def test_secrets_and_impersonation_are_one_missing_permission() -> None:
    def result(verb: str, resource: str) -> Any:
        reason = f'User "look" cannot {verb} resource "{resource}"'
        fields = {
            "verdict": Verdict.INCONCLUSIVE,
            "unfinished": None,
            "inconclusive_accepted": False,
        }
        return SimpleNamespace(
            name=verb + resource, reason=reason, with_verdict=lambda _: [], **fields
        )

    def lines(*results: Any) -> list[str]:
        model: Any = SimpleNamespace(results=results)
        return missing_rights.lines(model)[1:]

    secrets = result("list", "secrets"), result("get", "secrets")
    assert lines(
        *secrets, result("impersonate", "users"), result("impersonate", "serviceaccounts")
    ) == ["  look may not impersonate users or read Secrets: 4 checks"]
    assert lines(*secrets, result("list", "nodes")) == [
        "  look may not read Secrets: 2 checks",
        "  look may not list nodes: 1 check",
    ]
