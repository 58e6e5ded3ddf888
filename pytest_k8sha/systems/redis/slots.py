"""The shard of a Cluster node, and keys that hash to it."""

from __future__ import annotations

from binascii import crc_hqx
from dataclasses import dataclass
from functools import cache
from itertools import count

SLOTS = 16384


@dataclass(frozen=True)
class Shard:
    """``slots`` is the first range of its slots, such as ``0-5460``, or empty if it has none. A failover keeps it."""

    slots: str
    nodes: frozenset[str]
    """The IDs of all nodes of the cluster."""
    cluster_has_slots: bool

    @classmethod
    def parse(cls, lines: list[str]) -> Shard:
        """Returns the shard of the node that gave this reply to CLUSTER NODES."""
        nodes = {columns[0]: columns for columns in map(str.split, lines)}
        # An entry in brackets is a slot that is being moved.
        slots = {name: [entry for entry in columns[8:] if entry[0] != "["] for name, columns in nodes.items()}
        myself = next(columns for columns in nodes.values() if "myself" in columns[2].split(","))
        ranges = slots.get(myself[0] if myself[3] == "-" else myself[3], [])
        return cls(min(ranges, key=_first_slot, default=""), frozenset(nodes), any(slots.values()))

    def key(self, name: str) -> str:
        """Returns a key that starts with ``name`` and belongs to this shard."""
        return f"{name}{{{_hash_tag(_first_slot(self.slots))}}}" if self.slots else name


def _first_slot(slots: str) -> int:
    return int(slots.partition("-")[0])


@cache
def _hash_tag(slot: int) -> int:
    return next(number for number in count() if crc_hqx(b"%d" % number, 0) % SLOTS == slot)
