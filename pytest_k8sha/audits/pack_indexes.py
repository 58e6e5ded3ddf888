"""The indexes in a pack, and whether they continue those of an earlier pack or of a notification."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from pydantic import BaseModel

from pytest_k8sha.drills.continuity.index import reader

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.index.reader import Index


class PackedIndex(BaseModel):
    """An index in the Statement. Only the pack of a period has its entries, in the file ``name``."""

    head: str
    length: int
    name: str = ""


def described(index: Index, name: str = "") -> dict[str, Any]:
    """Returns the entry of an index in the Statement."""
    packed = PackedIndex(head=index.head.head, length=index.head.length, name=name)
    return packed.model_dump(exclude_defaults=True)


def has_head(
    files: Mapping[str, bytes], indexes: Sequence[PackedIndex], head: str, length: int | None = None
) -> bool:
    """Whether an index once had this head, and all of its entries up to that one are unchanged."""
    for index in indexes:
        if not index.name and index.head == head and length in {None, index.length}:
            return True

        raw_lines = files.get(index.name, b"").split(b"\n")
        lines, _ = reader.verified_lines(raw_lines)
        for line in lines:
            if line["hash"] == head and length in {None, line["seq"] + 1}:
                prefix, problems = reader.verified_lines(raw_lines[: line["seq"] + 1])
                if not problems and line in prefix:
                    return True
    return False


def differences(
    files: Mapping[str, bytes],
    indexes: Sequence[PackedIndex],
    earlier_files: Mapping[str, bytes],
    earlier_indexes: Sequence[PackedIndex],
) -> Iterator[str]:
    """Yields each index of an earlier pack that no index of this one continues."""
    contents = [files.get(index.name, b"") for index in indexes]
    for earlier in earlier_indexes:
        # Comparing the bytes also works for an index that was already damaged then.
        before = earlier_files.get(earlier.name)
        if before:
            is_continued = any(content.startswith(before) for content in contents)
        else:
            is_continued = has_head(files, indexes, earlier.head)

        if not is_continued:
            yield (
                f"no index of this pack continues {earlier.name or 'the index'} of the earlier pack "
                f"({earlier.length:,} entries, head {earlier.head}): it was rewritten or shortened, "
                "or its store was left out"
            )
