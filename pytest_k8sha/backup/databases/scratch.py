"""A database server of its own for a dump, in a pod beside the application, which only that pod can reach."""

from __future__ import annotations

import re
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.backup import helper_pod
from pytest_k8sha.backup.databases.psql import Psql
from pytest_k8sha.backup.helper_pod import HOME
from pytest_k8sha.errors import Inconclusive

if TYPE_CHECKING:
    from collections.abc import Iterator

    from pytest_k8sha.backup.plan import ApplicationPlan
    from pytest_k8sha.fleet.cluster import Cluster
    from pytest_k8sha.kube.resources import Object

DUMPS = "/k8sha/dumps"

LARGEST = f"""
find {DUMPS} -name lost+found -prune -o -type f -name "$1" -exec stat -c '%s %n' {{}} + | sort -n | tail -n 1
"""
"""The size and path of the dump: what else a job writes beside one, such as a checksum, is smaller."""

NEWEST = f"""
date +%s
find {DUMPS} -name lost+found -prune -o -type f -name "$1" -exec stat -c '%Y %s %n' {{}} + | sort -n | tail -n 100
"""
"""What time it is there, and the files that were written last, each with its time and size."""

_ONE_RUN = 600
"""Seconds before the newest file within which others are of the same run."""

_ENVIRONMENT = f"""
PATH="$PATH:$(ls -d /usr/lib/postgresql/*/bin 2> /dev/null | sort -V | tail -n 1)"
export PGHOST={HOME} PGUSER=postgres PGOPTIONS='-c client_min_messages=error'
"""

START = f"""
set -e
cd {HOME}
{_ENVIRONMENT}
initdb --pgdata=data --username=postgres --auth=trust --encoding=UTF8 --locale=C --no-sync > initdb.log
printf '%s\\n' "listen_addresses = ''" "unix_socket_directories = '{HOME}'" 'fsync = off' >> data/postgresql.conf
pg_ctl --pgdata=data --log=server.log --wait start > /dev/null
[ "$1" = postgres ] || createdb --template=template0 "$1"
"""

_UNKNOWN = 3

LOAD = f"""
{_ENVIRONMENT}
case "$(head -c 2 "$2" | od -An -tx1)" in
  ' 1f 8b') content() {{ gzip -dc "$1"; }} ;;
  *) content() {{ cat "$1"; }} ;;
esac
case "$(content "$2" 2> /dev/null | head -c 2)" in
  '' | --) content "$2" | psql --no-psqlrc --quiet --output=/dev/null --dbname="$1" ;;
  PG) content "$2" | pg_restore --no-owner --no-privileges --dbname="$1" ;;
  *) exit {_UNKNOWN} ;;
esac
"""
"""Takes a dump in pg_dump's custom format, or as SQL (also of pg_dumpall), each also with gzip around it. The database
has the name that it had, since a dump may say by itself where it belongs. What the server refuses is reported on
standard error, and shows in the tables."""


@dataclass(frozen=True)
class Latest:
    """The dump of the run that wrote last; no path where there is no file. ``written`` and ``now`` are in seconds since
    the epoch, by the clock of its pod."""

    path: str = ""
    size: int = 0
    written: int = 0
    now: int = 0


class Scratch:
    """The pod while it runs, with the volume that dumps were written to."""

    def __init__(self, pod: helper_pod.HelperPod, plan: ApplicationPlan) -> None:
        self._place, self._plan = pod, plan

    def dump(self) -> tuple[str, int]:
        """The path of the dump, and its size in bytes; an empty path where there is no file."""
        size, _, path = self._listed(LARGEST).partition(" ")
        return path, int(size or 0)

    def latest(self) -> Latest:
        """The dump of the run that wrote last."""
        return largest(self._listed(NEWEST))

    def _listed(self, script: str) -> str:
        done = self._place.run(script, self._plan.file, timeout=60)
        if done.code or done.stderr:
            raise Inconclusive(f"the files of {self._place.namespace}/{self._place.name} cannot be read: {done.stderr}")
        return done.stdout.strip()

    def restore(self, path: str) -> str:
        """Starts the server and loads the dump; returns what the restore complained of.

        Raises `Inconclusive` where no server starts, and for a file that is no dump of a known form.
        """
        begun = self._place.run(START, self._plan.database, timeout=120)
        if begun.code:
            raise Inconclusive(f"no server could be started for the dump: {begun.stderr.strip()[-500:]}")
        done = self._place.run(LOAD, self._plan.database, path, timeout=self._plan.takes)
        if done.code == _UNKNOWN:
            raise Inconclusive(
                f"{path} is no dump that can be read here",
                remedy="dump in pg_dump's custom format or as SQL, with gzip or without, or name the dump as `file`",
            )
        # The lines around these quote rows.
        complaints = [line for line in done.stderr.splitlines() if re.search("error:|gzip:", line, re.IGNORECASE)]
        return "; ".join(complaints[:3])[:500]

    def sql(self) -> Psql:
        """The restored database; the caller closes the conversation."""
        pod, plan = self._place, self._plan
        return Psql(pod.client, pod.name, pod.namespace, database=plan.database, host=HOME, timeout=plan.takes)


def largest(listed: str) -> Latest:
    """The largest file of the last run, by lines such as those of `NEWEST`."""
    now, *lines = listed.splitlines()
    files = [line.split(" ", 2) for line in lines]
    last = max((int(time) for time, _, _ in files), default=0)
    candidates = [(int(size), path, int(time)) for time, size, path in files if int(time) >= last - _ONE_RUN]
    size, path, written = max(candidates, default=(0, "", 0))
    return Latest(path, size, written, int(now))


@contextmanager
def running(cluster: Cluster, like: Object, container: str, claim: str, plan: ApplicationPlan) -> Iterator[Scratch]:
    """The pod for the time of the block, with the image and the rights of the server's pod ``like``. Raises as
    `pytest_k8sha.backup.helper_pod.running`."""
    manifest = helper_pod.manifest(like, {DUMPS: claim}, container=container)
    with helper_pod.running(cluster, manifest, plan.namespace) as pod:
        yield Scratch(pod, plan)
