"""Encryption at rest and the audit log, each tested with a canary."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError, Inconclusive, RequestError, WaitTimeout
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually, wait_at_most
from pytest_k8sha.experiments.probes.cluster_health import control_plane

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.cluster_health.control_plane import Endpoint

ENCRYPTED = b"k8s:enc:"
"""The prefix of a value that the API server has encrypted. The provider's name follows it
(https://kubernetes.io/docs/tasks/administer-cluster/encrypt-data/#verifying-that-data-is-encrypted)."""

PREFIX = "/registry"
"""The key prefix under which kube-apiserver stores objects (``--etcd-prefix``)."""

AUDIT_TIMEOUT = 15.0
"""Seconds within which a request must be in the audit log. A batching backend waits up to 30 s for a full batch
(``--audit-webhook-batch-max-wait``); the log backend does not."""


@check(
    "AVL-ENC-001",
    "Secrets are encrypted in etcd",
    severity="high",
    impact="exercise",
    why="Without encryption a copied disk, snapshot or backup of etcd reveals every password of the cluster.",
    remedy="Back up the key, and give it to every API server before the first one encrypts with it. Then enable "
    "encryption at rest, and write all existing Secrets again.",
    controls=[
        "SOC2:CC6.1",
        "ISO-27001:A.8.24",
        "NIST-800-53r5:SC-28",
        "PCI-DSS-4:3.5",
        "DORA:9",
        "CIS-K8s:1.2",
    ],
    requires=["etcd:reachable"],
    causes=[
        Cause(
            "secrets-not-encrypted",
            "hygiene",
            "{object} {stores|store} Secrets unencrypted in etcd",
            object="cluster",
        )
    ],
)
def check_encryption(cluster: Cluster, namespace: str, judge: Judge) -> None:
    """The check creates a Secret through each API server, and reads its raw value from each etcd
    member. The value must begin with `k8s:enc:` and must not contain the plain text.
    """
    for endpoint in control_plane.endpoints(cluster):  # each has its own configuration
        secret = nonce("plain")
        name = nonce("k8sha-secret")
        cluster.run.secrets.add(secret)
        secrets = cluster.client.at(endpoint.url, server_name=control_plane.SERVER_NAME).resource(
            "v1", "Secret"
        )
        try:
            secrets.create(
                {"metadata": {"name": name}, "stringData": {"canary": secret}}, namespace
            )
            stored = bool(secrets.get(name, namespace).get("data"))
        except RequestError as error:
            judge.inconclusive(endpoint, f"could not create a Secret through it: {error}")
            continue

        if judge.control(stored, f"the Secret is read back by {endpoint}"):
            _judge_value_in_etcd(
                cluster, judge, endpoint, f"{PREFIX}/secrets/{namespace}/{name}", secret
            )


def _judge_value_in_etcd(
    cluster: Cluster, judge: Judge, server: Endpoint, key: str, secret: str
) -> None:
    for member in range(len(cluster.etcd)):
        subject = Subject(f"a Secret in etcd member {member}, made by {server}", server)
        try:
            raw = eventually(
                lambda member=member: cluster.etcd.value(member, key),  # type: ignore[misc]
                what=f"etcd member {member} has {key}",
                timeout=10.0,
                describe=lambda stored: "nothing" if stored is None else f"{len(stored)} bytes",
            )
        except WaitTimeout as error:
            judge.inconclusive(
                subject, f"{error}; perhaps the API server uses another --etcd-prefix"
            )
            continue

        assert raw is not None  # noqa: S101 - `eventually` waited for it
        has_prefix = raw.startswith(ENCRYPTED)
        has_plain_text = secret.encode() in raw

        # The name of the encryption provider ends at the next colon.
        shown = raw.find(b":", len(ENCRYPTED)) if has_prefix else 4
        observation = f"its raw value begins with {raw[:shown].decode('latin-1')!r}"
        if has_plain_text:
            observation = f"{observation}, and holds the Secret in plain text"

        judge.that(
            has_prefix and not has_plain_text,
            subject,
            seen=observation,
            rule=f"the raw value of a Secret begins with {ENCRYPTED.decode()!r}",
            remedy="back up the key, and restart each kube-apiserver with --encryption-provider-config and the "
            "providers identity, then the new one, so that all can decrypt; restart each again with the new "
            "provider first and identity last; then rewrite every Secret: kubectl get secrets -A -o json | "
            "kubectl replace -f -",
            name=f"etcd member {member}, {server}",
            code="secret-not-encrypted",
        )


@check(
    "AVL-AUD-001",
    "Every API server records the requests that it receives in its audit log",
    severity="high",
    impact="exercise",
    why="The audit log is the only record after an incident, and an empty one is usually noticed on that day.",
    remedy="Give every API server an audit policy and a backend, and send an alert when no events arrive.",
    controls=[
        "SOC2:CC7.2",
        "ISO-27001:A.8.15",
        "NIST-800-53r5:AU-2",
        "PCI-DSS-4:10.2",
        "DORA:10",
        "CIS-K8s:1.2",
    ],
    requires=["audit:log"],
    causes=[
        Cause(
            "no-audit-log",
            "hygiene",
            "{object} {does|do} not record every request in an audit log",
            object="cluster",
        )
    ],
)
def check_audit_log(cluster: Cluster, namespace: str, judge: Judge) -> None:
    """The check requests a unique name from each API server, and waits for that name to appear in the
    audit log.
    """
    all_logs = cluster.provider.logs(cluster.state)
    logs = [path for name, path in all_logs.items() if name.startswith("audit-")]
    if not logs:
        raise Inconclusive("the provider names no audit log")

    offsets = {}
    for path in logs:
        offsets[path] = path.stat().st_size if path.exists() else 0
    sent = _send_canary_requests(cluster, judge, namespace)

    def missing() -> list[str]:
        text = "".join(_read_from(path, start) for path, start in offsets.items())
        return [name for name in sent if name not in text]

    are_logged = wait_at_most(
        lambda: not missing(), goal="requests are in the audit log", timeout=AUDIT_TIMEOUT
    )
    absent = [] if are_logged else missing()

    for name, server in sent.items():
        outcome = f"is not in it after {AUDIT_TIMEOUT:.0f} s" if name in absent else "is in it"
        judge.that(
            name not in absent,
            f"the audit log of {server}",
            seen=f"a request for {name} {outcome}",
            rule="a request that was answered is in the audit log",
            remedy="give kube-apiserver an audit policy whose rules log at Metadata or more, with no None before them; "
            "check apiserver_audit_event_total and apiserver_audit_error_total",
            name=str(server),
            code="request-not-audited",
            about=server,
        )


def _send_canary_requests(cluster: Cluster, judge: Judge, namespace: str) -> dict[str, Endpoint]:
    """Asks each API server for a ConfigMap that does not exist. Returns the servers by that name."""
    sent = {}
    for endpoint in control_plane.endpoints(cluster):
        name = nonce("k8sha-canary")
        client = cluster.client.at(endpoint.url, server_name=control_plane.SERVER_NAME)
        try:
            client.get(f"/api/v1/namespaces/{namespace}/configmaps/{name}")
        except ApiError as error:
            control = f"{endpoint} answers a request for a missing object with 404"
            if judge.control(error.status == 404, control):
                sent[name] = endpoint
    return sent


def _read_from(path: Path, start: int) -> str:
    """Returns the text appended to a log after offset ``start``, or the entire log if it was rotated."""
    if not path.exists():
        return ""
    with path.open("rb") as file:
        file.seek(start if path.stat().st_size >= start else 0)
        return file.read().decode("utf-8", "replace")
