"""The erasure sets of a MinIO deployment and their quorums, from the output of ``mc admin info --json``.

MinIO spreads each object over the drives of one erasure set. A set of 8 drives with parity 2 (``EC:2``) needs 6
of them for reads and writes. If half of the drives are parity, a write needs one more than a read.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Layout:
    """The servers and drives of one deployment.

    ``sets`` has the number of drives of each server, for each erasure set. ``unhealthy`` describes the servers
    and drives that are offline or healing. ``paths`` has the server and folder of each drive.
    """

    servers: tuple[str, ...]
    sets: tuple[Counter[str], ...]
    parity: int
    unhealthy: tuple[str, ...]
    paths: tuple[tuple[str, str], ...]

    @classmethod
    def parse(cls, info: Mapping[str, Any], pod_name: Callable[[str], str]) -> Layout:
        """Reads the ``info`` field of the output.

        ``pod_name`` maps the endpoint of a server to its pod. Raises `KeyError` if a field is missing.
        """
        sets: dict[tuple[int, int], Counter[str]] = {}
        servers = []
        unhealthy = []
        paths = []
        for server in info["servers"]:
            name = pod_name(server["endpoint"])
            servers.append(name)
            if server["state"] != "online":
                unhealthy.append(f"server {name} is {server['state']}")
                continue

            for drive in server.get("drives") or []:
                sets.setdefault((drive["pool_index"], drive["set_index"]), Counter())[name] += 1
                if drive.get("path"):
                    paths.append((name, drive["path"]))
                if drive["state"] != "ok" or drive.get("healing"):
                    unhealthy.append(
                        f"a drive of {name} is {'healing' if drive.get('healing') else drive['state']}"
                    )

        parity = int(info["backend"].get("standardSCParity") or 0)
        return cls(
            tuple(sorted(servers)), tuple(sets.values()), parity, tuple(unhealthy), tuple(paths)
        )

    def quorum(self, drives: int, operation: str) -> int:
        """Returns how many drives of a set must be online for ``reads`` or ``writes``."""
        data = drives - self.parity
        if operation == "writes" and data == self.parity:
            return data + 1
        return data

    def margin(self, lost: Collection[str], operation: str) -> tuple[bool, str]:
        """Returns whether every set keeps its quorum without the ``lost`` servers, and the figures of the worst set."""
        counts = [
            (drives.total() - sum(drives[name] for name in lost), drives.total())
            for drives in self.sets
        ]
        online, total = min(counts, key=lambda count: count[0] - self.quorum(count[1], operation))
        needed = self.quorum(total, operation)
        explanation = f"{online} of {total} drives were online, and {operation} need {needed} (EC:{self.parity})"
        return online >= needed, explanation

    def victims(self) -> list[str]:
        """Returns up to two servers of one erasure set, those with the most drives in it. One server is left over."""
        drives = max(self.sets, key=lambda drives: max(drives.values()))
        ordered = sorted(drives, key=lambda name: (drives[name], name), reverse=True)
        return ordered[: 2 if len(self.servers) >= 4 else min(1, len(self.servers) - 1)]
