"""Access that a read-only run computes from Roles and bindings, compared with the decisions of a real API server."""

from __future__ import annotations

import json
import os
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from random import Random
from typing import TYPE_CHECKING, Any

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.tenancy.forbidden_requests import Attempt, computed_denial
from pytest_k8sha.checks.tenancy.rbac import access_matrix
from pytest_k8sha.core.clock import epoch
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import Impact, Run
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually, parallel_map
from pytest_k8sha.models.rbac.access import review_access
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.rbac.authorizers import Authorizers
from pytest_k8sha.models.tenants.tenant import Persona, Tenant, authorize
from tests.integration.helpers.local_clusters import make, provider_in

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

RBAC = "rbac.authorization.k8s.io"
SPACES = ("acme", "globex", "default")
VERBS = ("get", "list", "update", "escalate")
RESOURCES = (
    ("", "pods", ""),
    ("", "pods", "exec"),
    ("", "secrets", ""),
    ("apps", "deployments", "scale"),
)
SUBJECTS: list[dict[str, str]] = [
    *(
        {"kind": "User", "name": name}
        for name in ("ann", "bob", "team", "system:serviceaccount:globex:robot")
    ),
    *({"kind": "Group", "name": name} for name in ("team", "ann", "system:serviceaccounts:acme")),
    {"kind": "ServiceAccount", "name": "robot", "namespace": "acme"},
]


@contextmanager
def clusters(folder: Path, **options: Any) -> Iterator[tuple[Cluster, Cluster]]:
    """Yields a new cluster with two namespaces, as its administrator and as a read-only run sees it."""
    local = make(
        provider_in(folder), folder, "access", ProcessId.own(), nodes=0, audit="none", **options
    )
    try:
        run = Run(id="run-access", owner="tests", expires=int(epoch()) + 3600)
        admin, reader = (
            Cluster(local.state, local.provider, run=run, private=folder, ceiling=ceiling)
            for ceiling in (None, Impact.OBSERVE)
        )
        reader.retries.enabled = True
        admin.apply(
            [
                {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
                for name in SPACES[:2]
            ]
        )
        yield admin, reader
    finally:
        local.provider.delete(local.state)


def rbac(kind: str, name: str, namespace: str = "", **fields: Any) -> dict[str, Any]:
    meta = {
        "name": name,
        **({"namespace": namespace} if namespace else {}),
        "labels": fields.pop("labels", {}),
    }
    return {"apiVersion": f"{RBAC}/v1", "kind": kind, "metadata": meta, **fields}


def binding(
    name: str, namespace: str, kind: str, role: str, *subjects: dict[str, str]
) -> dict[str, Any]:
    reference = {"apiGroup": RBAC, "kind": kind, "name": role}
    return rbac(
        "RoleBinding" if namespace else "ClusterRoleBinding",
        name,
        namespace,
        roleRef=reference,
        subjects=[*subjects],
    )


def random_objects(random: Random) -> Iterator[dict[str, Any]]:
    """Roles with wildcards, subresources, names and URLs, an aggregated role, and a binding without a role."""

    def rule() -> dict[str, Any]:
        resources = ["pods", "pods/exec", "pods/*", "*/scale", "secrets", "deployments", "*"]
        return {
            "verbs": random.sample([*VERBS, "*"], 2),
            "apiGroups": [random.choice(["", "", "apps", "*"])],
            "resources": random.sample(resources, random.randint(1, 2)),
            "resourceNames": random.choice([[], [], ["db"], ["*"]]),
        }

    for number in range(4):
        url = {
            "verbs": ["get"],
            "nonResourceURLs": [random.choice(["/metrics", "/metr*", "/logs"])],
        }
        yield rbac(
            "ClusterRole", f"role-{number}", rules=[rule(), url], labels={"part": str(number % 2)}
        )
    yield rbac(
        "ClusterRole",
        "role-4",
        aggregationRule={"clusterRoleSelectors": [{"matchLabels": {"part": "1"}}]},
    )
    yield from (rbac("Role", "role-0", namespace, rules=[rule(), rule()]) for namespace in SPACES)
    for number, namespace in enumerate(["", "", *SPACES * 3]):
        kind = random.choice(["Role", "ClusterRole"]) if namespace else "ClusterRole"
        role = f"role-{random.randrange(5) if kind == 'ClusterRole' else 0}"
        yield binding(f"binding-{number}", namespace, kind, role, random.choice(SUBJECTS))
    yield binding(
        "own-account",
        "globex",
        "ClusterRole",
        "role-4",
        {"kind": "ServiceAccount", "name": "robot"},
    )
    yield binding("no-role", "globex", "Role", "absent", SUBJECTS[0])


def is_in_force(reader: Cluster, people: list[Persona]) -> bool:
    reader.snapshot.forget()
    return all(map(Authorizers.of(reader).is_computed, people))


def test_computed_decisions_equal_the_reviews_of_random_roles_and_bindings(tmp_path: Path) -> None:
    random = Random(os.environ.get("K8SHA_TEST_SEED", "0"))  # noqa: S311
    pairs = [Pair(verb, *resource) for verb in VERBS for resource in RESOURCES]
    with clusters(tmp_path) as (admin, reader):
        people = [
            Persona(reader, "user", user="ann"),
            Persona(reader, "user", user="bob", groups=("team",)),
        ]
        people += [
            Persona(reader, "account", account="robot", namespace=namespace)
            for namespace in SPACES[:2]
        ]
        for _ in range(3):
            objects = list(random_objects(random))
            admin.apply(objects)
            roles = admin.resource(f"{RBAC}/v1", "ClusterRole")
            parts = [
                rule
                for part in (objects[1], objects[3])
                for rule in roles.get(part["metadata"]["name"])["rules"]
            ]
            eventually(
                lambda r=roles, p=parts: all(x in (r.get("role-4")["rules"] or []) for x in p),
                what="aggregated",
            )
            eventually(lambda: is_in_force(reader, people), what="the authorizer has the new roles")
            for scan in review_access(
                (persona, [space], pairs) for persona in people for space in (*SPACES, "")
            ):
                computed = {pair for pair, _ in scan.allowed}
                asked = [
                    Pair(**{**vars(pair), "name": name}) for pair in pairs for name in ("", "db")
                ]
                real = parallel_map(
                    lambda p, s=scan: authorize(s.persona, **vars(p), namespace=s.namespace),
                    asked,
                    workers=4,
                )
                assert scan.computed
                assert [may for may, _ in real] == [
                    pair in computed or Pair(**{**vars(pair), "name": ""}) in computed
                    for pair in asked
                ], (scan.persona, scan.namespace)
            for persona in people:
                for path in ("/metrics", "/api/v1/pods", "/api/v1/namespaces/globex/secrets"):
                    attempt = Attempt("read", "GET", path)
                    assert not computed_denial(persona, attempt) or attempt.error(persona.client)
            assert not Authorizers.of(reader).doubts, (
                "the server has contradicted a computed decision"
            )
            for obj in objects:
                admin.resource(obj["apiVersion"], obj["kind"]).delete(
                    name_of(obj), obj["metadata"].get("namespace", "")
                )


class Webhook(BaseHTTPRequestHandler):
    """Lets acme's user delete the Secrets of globex, and has no opinion on anything else."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = {"user": review["spec"]["user"], **review["spec"].get("resourceAttributes", {})}
        granted = {
            "user": "acme-user",
            "verb": "delete",
            "resource": "secrets",
            "namespace": "globex",
        }
        body = json.dumps(
            {**review, "status": {"allowed": granted.items() <= request.items()}}
        ).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: Any) -> None:
        pass


def test_one_permission_that_only_a_webhook_grants_is_found(tmp_path: Path) -> None:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Webhook)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    config = tmp_path / "webhook.json"
    cluster = {"name": "webhook", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}
    context = {"name": "webhook", "context": {"cluster": "webhook"}}
    config.write_text(
        json.dumps({"clusters": [cluster], "contexts": [context], "current-context": "webhook"})
    )
    flags = [f"authorization-webhook-config-file={config}", "authorization-webhook-version=v1"]
    try:
        with clusters(
            tmp_path, authorization=["Node", "RBAC", "Webhook"], apiserver_args=flags
        ) as (admin, reader):
            names = SPACES[:2]
            admin.apply(
                [
                    binding("view", n, "ClusterRole", "view", {"kind": "User", "name": f"{n}-user"})
                    for n in names
                ]
            )
            tenants = [
                Tenant(reader, n, (n,), {"viewer": Persona(reader, "viewer", user=f"{n}-user")})
                for n in names
            ]
            eventually(
                lambda: authorize(
                    tenants[0].viewer, "get", resource="configmaps", namespace="acme"
                )[0],
                what="bound",
            )
            access_matrix.judge_neighbours(judge := Judge(), reader, tenants)
    finally:
        server.shutdown()
        server.server_close()
    failed = [
        (finding.subject, finding.code) for finding in judge.findings if not finding.is_passed
    ]
    assert failed == [("viewer (acme-user) in globex", "access-allowed:delete secrets")]
