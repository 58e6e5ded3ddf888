"""Restores RDB files, and digests the keys of a server. Each logical database is a table, and each key a row."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from itertools import pairwise
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.databases.dump_restore import (
    DumpScripts,
    Table,
    read_script,
    sample_width,
)
from pytest_k8sha.core import commands
from pytest_k8sha.extension import nonce

if TYPE_CHECKING:
    from pytest_k8sha.systems.redis.session import RedisSession

_FIND = read_script(__file__, "dump_find.sh")
"""An archive of the data directory may also hold the base of an append-only file, and an unfinished snapshot."""

_INSPECT = _FIND + read_script(__file__, "dump_inspect.sh")
"""A file ends with the byte ff and a checksum, which the server verifies. Its header has the field ``ctime``."""

_LOAD = _FIND + read_script(__file__, "dump_load.sh")

_ERROR = (
    r"(Wrong RDB checksum|Short read or OOM|Unexpected EOF|Can't handle RDB format version \d+|Wrong signature"
    r"|Internal error in RDB reading|module data I can't load|no matching module type)"
)

_DIGEST = read_script(__file__, "digest.lua")
"""Digests one page of keys in the server, so that no name or value leaves it. It reads only the values of sampled keys,
and only the start of large ones, because the server is blocked meanwhile. A shared value has no idle time."""


def scripts(source: RedisSession) -> DumpScripts:
    """Returns scripts for a scratch server with the modules and the number of databases of the source."""
    options = ["--databases", source.setting("databases") or "1024"]
    for name, path in pairwise(source.optional("MODULE LIST")):
        if name == "path" and path.startswith("/"):
            options += ["--loadmodule", path]
    return DumpScripts(
        inspect=_INSPECT, start="", load=f"set -- {commands.join(options)}\n{_LOAD}", error=_ERROR
    )


def digests(session: RedisSession, database: str, like: Mapping[str, Table]) -> dict[str, Table]:
    """Returns the digest of each logical database that has keys, or only of ``database``, such as 0 or db0."""
    # keeps the order of evictions, on servers that support it.
    session.optional("CLIENT NO-TOUCH ON")
    tables = {}
    for name, value in session.info().items():
        counts = re.match(r"keys=(\d+),expires=(\d+)", value)
        if counts and name.startswith("db") and database in {"", name, name[2:]}:
            width = like[name].width if name in like else sample_width(int(counts[1]))
            tables[name] = _digest(
                session, int(name[2:]), width, has_expiring_keys=counts[2] != "0"
            )

    return {name: table for name, table in tables.items() if table.rows}


def _digest(session: RedisSession, database: int, width: int, *, has_expiring_keys: bool) -> Table:
    """A key has existed for at least its idle time. Its value may be newer, since a write during a snapshot does not
    reset that time. A key that expires is never expected in a dump: each digest gives it another writer."""
    cursor = "0"
    rows = 0
    total = 0
    writer = nonce("expires")
    sample = {}
    times = {}
    while True:
        cursor, count, hashes, now, *keys = session.values(
            f"EVAL {json.dumps(_DIGEST)} 0 {database} {cursor} {width}"
        )
        rows = rows + int(count)
        total = total + int(hashes)
        for key, content, expires, idle in map(str.split, keys):
            total += int(content, 16)
            sample[key] = f"{key}:{writer if expires == '1' else content}"
            if expires == "0" and idle != "-1":
                times[key] = float(int(now) - int(idle) + 2)  # both are rounded down

        if cursor == "0":
            break

    writers = writer if has_expiring_keys else ""
    return Table(
        rows,
        f"{total:x}",
        writers,
        tuple(sorted(sample.values())),
        width,
        row_times=tuple(times.items()),
    )
