"""The MongoDB engine. It restores what mongodump writes: a directory, its tar, or an archive, with or without gzip."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import closing
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.databases.dump_restore import DumpScripts, Table, read_script
from pytest_k8sha.extension import Engine, RestorableDatabase
from pytest_k8sha.systems.mongodb import digests
from pytest_k8sha.systems.mongodb.session import MongoSession
from pytest_k8sha.systems.mongodb.transports import PORT

if TYPE_CHECKING:
    from pytest_k8sha.experiments.backups.plan import ApplicationPlan
    from pytest_k8sha.extension import Server

_FIND_ROOT = r"""
first=$(find "$DUMP" -mindepth 2 -type f \( -name '*.metadata.json' -o -name '*.metadata.json.gz' \) | head -n 1)
root=${first%/*/*}
"""
"""A dump has a directory for each database, and a tar archive may have more directories above those."""

SCRIPTS = DumpScripts(
    inspect=read_script(__file__, "dump_inspect.sh", FIND_ROOT=_FIND_ROOT),
    start=read_script(__file__, "dump_start.sh"),
    load=read_script(__file__, "dump_load.sh", FIND_ROOT=_FIND_ROOT),
    error=r"\t(Failed|continuing through error):(?:.*?(unexpected EOF|invalid bson|corruption found|E11000))?",
    directory=r"(.*)/[^/]+/(?!oplog\.bson)[^/]+\.(?:bson|metadata\.json)(?:\.gz)?",
)


class MongoDatabase(RestorableDatabase):
    """A replica set, a shard or a standalone server."""

    def is_dump_source(self) -> bool:
        """A sharded cluster is dumped through mongos, and no shard has all of its documents."""
        return not self.shard

    def dump_scripts(self, member: str) -> DumpScripts:  # noqa: ARG002 - part of the Protocol
        return SCRIPTS

    def table_digests(
        self,
        server: Server,
        plan: ApplicationPlan,
        like: Mapping[str, Table] | None,
        *,
        scratch: bool,
    ) -> dict[str, Table]:
        with closing(MongoSession(server, plan.takes)) as session:
            collections = digests.read(session, plan.only_database, like or {}, plan.takes)
            if scratch:
                return {name: collection.table for name, collection in collections.items()}
            return digests.dated(session, collections, plan.takes)


DATABASE_ENGINES = [
    Engine(
        "MongoDB",
        programs=frozenset({"mongod"}),
        keywords="mongo",
        images=r"mongo|mongodb(-sharded|-community-server|-enterprise-server)?|percona-server-mongodb",
        port=PORT,
        connect=MongoSession,
        database_class=MongoDatabase,
    )
]
