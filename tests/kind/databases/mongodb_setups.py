"""Variants of the bundled MongoDB replica set for test_mongodb.py: other clients, and other topologies."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.systems import mongodb
from tests.kind.databases.database_trials import CHECKS

FIXTURES = Path(mongodb.__file__).parent / "fixtures"
MUTANTS = {
    str(mutant.name): mutant for mutant in mutants.load([FIXTURES / "mutants" / "trials"]).values()
}
PASSWORD = "an example: p@ss/w'rd%"

CLIENTS = {"mongosh": "/opt/mongosh/bin/mongosh", "mongo": "/opt/legacy/bin/mongo", "pymongo": ""}


def variant(
    name: str,
    checks: list[str],
    *,
    path: str = "/data/bin",
    replicas: int = 3,
    files: Any = None,
    **more: Any,
) -> Mutant:
    """Returns the replica set with ``path`` on its PATH, and with other ``files`` in its ConfigMap."""
    variable = {"name": "PATH", "value": f"/opt/server/bin:/usr/bin:{path}"}
    steps = [
        {"op": "add", "path": "/spec/template/spec/containers/0/env/-", "value": variable},
        {"op": "replace", "path": "/spec/replicas", "value": replicas},
    ]
    patch = [
        {"kind": "StatefulSet", "steps": steps},
        {"kind": "ConfigMap", "patch": {"data": files or {}}},
    ]
    return Mutant.model_validate(
        {
            "title": name,
            "name": name,
            "checks": checks,
            "base": "replica-set",
            "patch": patch,
            **more,
        }
    )


def await_configuration(cluster: Cluster, namespace: str) -> None:
    """Waits until the scripts of each pod's first start have finished."""
    command = ["timeout", "300", "sh", "-c", "until [ -f /data/configured ]; do sleep 1; done"]
    for name in map(name_of, cluster.resource("v1", "Pod").list(namespace, labels="app=orders")):
        assert execute(cluster.client, name, namespace, command, timeout=330).code == 0, (
            f"{name} is not configured"
        )


def install(cluster: Cluster, namespace: str, client: str) -> None:
    """Gives every pod of a `variant` one of `CLIENTS`, and no other."""
    script = 'rm -rf /data/bin; mkdir /data/bin; [ -z "$1" ] || ln -s "$1" /data/bin/'
    for pod in cluster.resource("v1", "Pod").list(namespace, labels="app=orders"):
        command = ["sh", "-ec", script, "sh", CLIENTS[client]]
        assert (
            execute(cluster.client, pod["metadata"]["name"], namespace, command, timeout=60).code
            == 0
        )


WITH_DRIVER = variant("mongodb-driver", list(CHECKS))
WITH_SHELL = variant("mongodb-shell", list(CHECKS), path="/opt/legacy/bin")

MIXED = variant(
    "mongodb-mixed",
    ["AVL-DBS-001", "AVL-DBS-006"],
    replicas=4,
    files={
        "10-members.js": "var members = [{}, {priority: 0, hidden: true}, {arbiterOnly: true}, "
        "{priority: 0, hidden: true, votes: 0, secondaryDelaySecs: 3600}];"
    },
)
"""orders-0 is the primary, orders-1 is hidden, orders-2 is an arbiter, and orders-3 is delayed."""

_START_SHARDED = """
(umask 077; cat /etc/secret/keyfile > /tmp/keyfile); mkdir -p /data/db
(until HOME=/dev/null /opt/legacy/bin/mongo --quiet /etc/mongodb/sharded.js; do sleep 3; done; touch /data/configured) &
set -- --bind_ip_all --port 27017 --keyFile /tmp/keyfile --quiet --setParameter diagnosticDataCollectionEnabled=false
case $HOSTNAME in
  orders-0) role=--configsvr ;;
  orders-3) exec mongos "$@" --configdb orders-0/orders-0.orders.${space}.svc.cluster.local:27017 ;;
  *) role=--shardsvr ;;
esac
exec mongod "$@" $role --replSet $HOSTNAME --dbpath /data/db --wiredTigerCacheSizeGB 0.25 --oplogSize 64
"""
_CONFIGURE_SHARDED = """
var admin = db.getSiblingDB("admin"), pod = hostname();
var host = name => name + ".orders.${space}.svc.cluster.local:27017";
var user = "admin", pwd = cat("/etc/secret/password");
if (pod === "orders-3") {
  assert(admin.auth(user, pwd));
  ["orders-1", "orders-2"].forEach(name => assert.commandWorked(admin.runCommand({addShard: name + "/" + host(name)})));
} else if (!admin.auth(user, pwd)) {
  rs.initiate({_id: pod, members: [{_id: 0, host: host(pod)}]});
  assert.soon(() => admin.isMaster().ismaster);
  assert.commandWorked(admin.runCommand({createUser: user, pwd, roles: ["root"]}));
}
"""
SHARDED = variant(
    "mongodb-sharded",
    ["AVL-DBS-001"],
    replicas=4,
    files={"start.sh": _START_SHARDED, "sharded.js": _CONFIGURE_SHARDED},
)
"""orders-0 is the config server, orders-1 and orders-2 are shards, and orders-3 is mongos."""

_STANDALONE = """
net:
  port: 27030
  tls:
    mode: requireTLS
    certificateKeyFile: "/etc/mongodb/server.pem"
    CAFile: /etc/mongodb/server.pem
    allowConnectionsWithoutCertificates: true
security: {keyFile: /tmp/keyfile}
storage: {dbPath: /data, wiredTiger: {engineConfig: {cacheSizeGB: 0.25}}}
"""
_START_STANDALONE = """
(umask 077; cat /etc/secret/keyfile > /tmp/keyfile); touch /data/configured
exec mongod --bind_ip_all -f /etc/mongodb/mongod.conf
"""


def standalone() -> Mutant:
    """Returns a server on another port that requires TLS. It has no user, so the plan names its key file."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    name = x509.Name.from_rfc4514_string("CN=orders,O=shop")
    builder = x509.CertificateBuilder(
        name, name, key.public_key(), 1, now - timedelta(1), now + timedelta(1)
    )
    encoding = serialization.Encoding.PEM
    pem = builder.sign(key, hashes.SHA256()).public_bytes(encoding)
    pem += key.private_bytes(
        encoding, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    login = {"user": "__system", "password_file": "/etc/secret/keyfile"}
    setup = variant(
        "mongodb-standalone",
        ["AVL-DBS-001"],
        replicas=1,
        files={
            "mongod.conf": _STANDALONE,
            "start.sh": _START_STANDALONE,
            "server.pem": pem.decode(),
        },
        plan={
            "databases": [
                {"engine": "MongoDB", "name": "orders", "selector": {"app": "orders"}, **login}
            ]
        },
    )
    port = {
        "op": "replace",
        "path": "/spec/template/spec/containers/0/ports/0/containerPort",
        "value": 27030,
    }
    setup.patch.append(mutants.Change.model_validate({"kind": "StatefulSet", "steps": [port]}))
    return setup
