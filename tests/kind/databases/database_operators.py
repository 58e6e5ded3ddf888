"""Installs database operators from PATH. Their servers come from ci/, with the entry points of the operators' images.

The folder ``redis-operator.files`` beside OpsTree's program has its CRDs in ``crds``, and the entry points and
configuration files of OpsTree's Redis images in ``image``. The folder ``postgres-operator.files`` beside Zalando's has
Spilo's ``postgres-appliance`` as ``spilo``, and ``manifests``, ``pooler`` and ``logical-backup`` in ``operator``.
"""

from __future__ import annotations

import tempfile
from hashlib import sha256
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.models.nodes.node_roles import is_control_plane
from tests import third_party
from tests.kind.databases import database_trials
from tests.kind.program_images import debian

OPSTREE = """
FROM debian
RUN apt-get update -q && apt-get install -qy --no-install-recommends bash-static
FROM {base}
USER 0
COPY --from=0 /bin/bash-static /usr/bin/bash
COPY entrypoint.sh entrypoint-sentinel.sh /usr/bin/
COPY redis.conf sentinel.conf /etc/redis/
RUN mkdir -p /node-conf /var/run && chown -R 1000:0 /etc/redis /data /node-conf /var/run
ENV REDIS_PORT=6379 SENTINEL_PORT=26379
USER 1000
"""

SPILO = r"""
FROM debian
RUN set -e; export DEBIAN_FRONTEND=noninteractive; apt-get update -q; mkdir /made /packages; cd /packages; \
  apt-get install -qy --no-install-recommends runit dumb-init openssl procps curl jq pigz gettext-base libpython3.11 \
    libevent-2.1-7 libc-ares2 locales; \
  apt-get download postgresql-15-cron postgresql-15-pg-stat-kcache postgresql-15-pgextwlist postgresql-15-set-user \
    postgresql-plpython3-15 pgbouncer python3-pystache python3-requests python3-idna python3-certifi python3-chardet \
    python3-charset-normalizer; \
  for package in *.deb; do dpkg -x $package /made; done; cd /made; rm -rf etc lib\
 usr/share/doc usr/lib/postgresql/*/lib/bitcode; \
  mkdir -p usr/lib/locale etc/ssl/certs; localedef --no-archive --prefix /made -i en_US -f UTF-8 en_US.UTF-8; \
  for name in chpst runsv runsvdir sv dumb-init openssl pgrep curl jq pigz envsubst flock which; do \
    cp -L $(command -v $name) usr/bin/; done; cp /etc/ssl/openssl.cnf etc/ssl/; \
  for library in $(ldd usr/bin/* usr/sbin/* usr/lib/postgresql/15/lib/*.so | grep -o '/lib/[^ ]* (0x' |\
 cut -d ' ' -f 1 | sort -u); do \
    cp -L --parents /usr$library .; done
FROM {base}
USER 0
COPY --from=0 /made/ /
COPY spilo/launch.sh operator/logical-backup/dump.sh operator/pooler/entrypoint.sh /
COPY spilo/scripts /scripts/
COPY spilo/runit /etc/runit/runsvdir/default/
COPY operator/pooler/pgbouncer.ini.tmpl /etc/pgbouncer/
ENV SPILO_PROVIDER=local LC_ALL=en_US.utf-8 PGHOME=/home/postgres RW_DIR=/run PGROOT=/home/postgres/pgdata/pgroot \
  PGDATA=/home/postgres/pgdata/pgroot/data PGLOG=/home/postgres/pgdata/pgroot/pg_log PG_DIR=/usr/lib/postgresql \
  OPENSSL_CONF=/etc/ssl/openssl.cnf
RUN set -e; mkdir -p $PGHOME /etc/pam.d /var/log/pgbouncer /run/pgbouncer; ln -s /run/postgres.yml $PGHOME/; \
  sed -i "s|/var/lib/postgresql.*|$PGHOME:/bin/bash|" /etc/passwd; chown -R postgres: $PGHOME /run; \
  chown -R 100:101 /etc/pgbouncer /var/log/pgbouncer /run/pgbouncer /etc/ssl/certs; ln -s /usr/sbin/pgbouncer /bin/; \
  ln -s pgbouncer.crt /etc/ssl/certs/ca-certificates.crt; ln -s /run/service /etc/service; \
  chmod 755 /etc/runit/runsvdir/default/*/* /dump.sh; \
  for name in patroni pgqd; do ln -s /run/supervise/$name /etc/runit/runsvdir/default/$name/supervise; done; \
  printf '#!/bin/sh\nexec sleep infinity\n' > /etc/runit/runsvdir/default/pgqd/run; \
  sed -i '/^sysctl/d' /launch.sh; \
  sed -i -e 's/bg_mon,//' -e 's/pg_auth_mon,//' /scripts/configure_spilo.py; \
  sed -i '/pg_auth_mon/d' /scripts/post_init.sh; sed -i '/timescaledb/d' /scripts/spilo_commons.py; \
  sed -i -E '/^(auth_dbname|max_prepared_statements)/d' /etc/pgbouncer/pgbouncer.ini.tmpl; \
  sed -i 's/^server_login_retry.*/server_login_retry = 1\nserver_connect_timeout = 3\nserver_lifetime = 10/' \
    /etc/pgbouncer/pgbouncer.ini.tmpl; \
  printf '#!/bin/sh\ncat > "/dumps/$(basename "$4")"\n' > /usr/bin/aws; chmod 755 /usr/bin/aws
WORKDIR /home/postgres
CMD [ -z "$CONNECTION_POOLER_PORT" ] || exec sh /entrypoint.sh; [ -z "$LOGICAL_BACKUP_PROVIDER" ] || exec /dump.sh; \
  exec /bin/sh /launch.sh init
"""
"""One image for the servers, the pool and the backup job, since each node gets a copy.

Without ``SPILO_PROVIDER``, Spilo would ask a cloud's metadata service. It loses what Debian does not have: bg_mon,
pg_auth_mon, TimescaleDB, pgqd, and two settings of a newer PgBouncer. PgBouncer has the settings of our remedy.
``aws`` writes a dump to a folder."""


def files_of(program: str) -> Path:
    """Returns the folder beside a program on PATH. Skips the test if either is missing."""
    folder = third_party.program(program).with_name(f"{program}.files")
    if not folder.is_dir():
        pytest.skip(f"not run: there is no folder {folder.name} beside {program}")
    return folder


def assembled(name: str, dockerfile: str, folder: Path) -> str:
    """Returns an image that is built from the files of a folder. Builds it if it is absent."""
    engine, contents = (
        Engine.find(),
        [file.read_bytes() for file in sorted(folder.rglob("*")) if file.is_file()],
    )
    image = (
        f"localhost/k8sha/{name}:{sha256(repr([dockerfile, contents]).encode()).hexdigest()[:12]}"
    )
    if not engine.has_image(image):
        base = debian(engine)
        with tempfile.NamedTemporaryFile("w") as file:
            file.write(dockerfile.replace("FROM debian", f"FROM {base}"))
            file.flush()
            engine.run(
                "build", "--network=host", "-t", image, "-f", file.name, str(folder), timeout=900
            )
    return image


def run_operator(cluster: Cluster, program: str, image: str, *arguments: str, **pod: Any) -> None:
    """Runs a program from PATH in a pod of the namespace ``default``. Only the control plane node gets a copy, so the
    trials never cut the operator off from the API server."""
    [node] = [
        name_of(node) for node in cluster.resource("v1", "Node").list() if is_control_plane(node)
    ]
    Engine.find().run(
        "cp", "-L", str(third_party.program(program)), f"{node}:/var/lib/{program}", timeout=300
    )
    container = {
        "name": program,
        "image": image,
        "command": [f"/{program}", *arguments],
        "env": pod.pop("env", []),
    }
    container["volumeMounts"] = [{"name": "program", "mountPath": f"/{program}"}]
    volumes = [{"name": "program", "hostPath": {"path": f"/var/lib/{program}"}}]
    spec = {
        "containers": [container],
        "volumes": volumes,
        "nodeName": node,
        "terminationGracePeriodSeconds": 1,
        **pod,
    }
    cluster.apply(
        [{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": program}, "spec": spec}],
        "default",
    )


def install_opstree(cluster: Cluster) -> dict[str, str]:
    """Returns the images of the servers and the Sentinels."""
    folder, dockerfile = (
        files_of("redis-operator"),
        OPSTREE.format(base=database_trials.image("redis")),
    )
    images = {
        name: assembled(
            f"opstree/redis{suffix}",
            f'{dockerfile}ENTRYPOINT ["entrypoint{suffix}.sh"]',
            folder / "image",
        )
        for name, suffix in {"redis": "", "sentinel": "-sentinel"}.items()
    }
    for image in images.values():
        cluster.load_image(image)
    rbac, metadata = "rbac.authorization.k8s.io", {"name": "redis-operator"}
    binding = {"apiVersion": f"{rbac}/v1", "kind": "ClusterRoleBinding", "metadata": metadata}
    binding |= {"roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": "cluster-admin"}}
    binding |= {"subjects": [{"kind": "ServiceAccount", "namespace": "default", **metadata}]}
    account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}
    cluster.apply([*manifests.load([folder / "crds"]), account, binding], "default")
    arguments = [
        "manager",
        "--metrics-bind-address=0",
        "--health-probe-bind-address=0",
        "--enable-webhooks=false",
    ]
    run_operator(
        cluster, "redis-operator", images["redis"], *arguments, serviceAccountName="redis-operator"
    )
    return images


def install_zalando(cluster: Cluster) -> dict[str, str]:
    """Uses the configuration and the roles of its quickstart, without an OAuth server for logins."""
    folder = files_of("postgres-operator")
    image = assembled("spilo-15", SPILO.format(base=database_trials.image("postgres")), folder)
    cluster.load_image(image)
    files = ["configmap.yaml", "postgresql.crd.yaml", "operator-service-account-rbac.yaml"]
    objects = manifests.load([folder / "operator" / "manifests" / name for name in files])
    [settings] = [one["data"] for one in objects if one["kind"] == "ConfigMap"]
    settings |= dict.fromkeys(
        ["docker_image", "connection_pooler_image", "logical_backup_docker_image"], image
    )
    settings |= {"pam_configuration": "none", "connection_pooler_default_cpu_request": "10m"}
    cluster.apply(objects, "default")
    env = [{"name": "CONFIG_MAP_NAME", "value": "postgres-operator"}]
    run_operator(
        cluster, "postgres-operator", image, env=env, serviceAccountName="postgres-operator"
    )
    return {}
