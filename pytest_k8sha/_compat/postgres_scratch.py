"""How earlier releases restored a dump. The checks now use `disaster_recovery.backup.databases.scratch_pod`."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.disaster_recovery.backup import helper_pod
from pytest_k8sha.disaster_recovery.backup.databases.dump_files import DUMPS, DumpFiles
from pytest_k8sha.disaster_recovery.backup.helper_pod import HOME
from pytest_k8sha.systems.postgres.psql import Psql

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.disaster_recovery.backup.plan import ApplicationPlan

_ENVIRONMENT = f"""
PATH="$PATH:$(ls -d /usr/lib/postgresql/*/bin 2> /dev/null | sort -V | tail -n 1)"
export PGHOST={HOME} PGUSER=postgres PGOPTIONS='-c client_min_messages=error'
"""

_START = f"""
set -e
cd {HOME}
{_ENVIRONMENT}
initdb --pgdata=data --username=postgres --auth=trust --encoding=UTF8 --locale=C --no-sync > initdb.log
printf '%s\\n' "listen_addresses = ''" "unix_socket_directories = '{HOME}'" 'fsync = off' >> data/postgresql.conf
pg_ctl --pgdata=data --log=server.log --wait start > /dev/null
[ "$1" = postgres ] || createdb --template=template0 "$1"
"""

_UNKNOWN_FORMAT = 3

_LOAD = f"""
{_ENVIRONMENT}
case "$(head -c 2 "$2" | od -An -tx1)" in
  ' 1f 8b') content() {{ gzip -dc "$1"; }} ;;
  *) content() {{ cat "$1"; }} ;;
esac
case "$(content "$2" 2> /dev/null | head -c 2)" in
  '' | --) content "$2" | psql --no-psqlrc --quiet --output=/dev/null --dbname="$1" ;;
  PG) content "$2" | pg_restore --no-owner --no-privileges --dbname="$1" ;;
  *) exit {_UNKNOWN_FORMAT} ;;
esac
"""


class Scratch(DumpFiles):
    """A helper pod that has the dumps, and runs a PostgreSQL server for one of them."""

    def restore(self, path: str) -> str:
        """Starts the server, loads the dump and returns the first errors. Raises `Inconclusive` if it cannot."""
        started = self._pod.run(_START, self._plan.database, timeout=120)
        if started.code:
            raise Inconclusive(
                f"no server could be started for the dump: {started.stderr.strip()[-500:]}"
            )

        loaded = self._pod.run(_LOAD, self._plan.database, path, timeout=self._plan.takes)
        if loaded.code == _UNKNOWN_FORMAT:
            raise Inconclusive(
                f"{path} has an unknown format", remedy="use pg_dump's custom or plain format"
            )

        errors = [
            line
            for line in loaded.stderr.splitlines()
            if re.search("error:|gzip:", line, re.IGNORECASE)
        ]
        return "; ".join(errors[:3])[:500]

    def sql(self) -> Psql:
        """Returns a session with the restored database, which the caller closes."""
        pod = self._pod
        plan = self._plan
        return Psql(
            pod.client,
            pod.name,
            pod.namespace,
            database=plan.database,
            host=HOME,
            timeout=plan.takes,
        )


@contextmanager
def running(
    cluster: Cluster, like: Object, container: str, claim: str, plan: ApplicationPlan
) -> Iterator[Scratch]:
    """Runs the pod during the block, with the image and the security context of the pod ``like``."""
    with helper_pod.running(
        cluster, helper_pod.manifest(like, {DUMPS: claim}, container=container), plan.namespace
    ) as pod:
        yield Scratch(pod, plan)
