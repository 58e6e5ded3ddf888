"""Lists the files of a volume with their digests, which are computed inside the pod."""

from __future__ import annotations

import stat
from collections.abc import Mapping
from dataclasses import dataclass, field
from hashlib import sha256
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive

if TYPE_CHECKING:
    from pytest_k8sha.experiments.backups.helper_pod import HelperPod

MARK = "k8sha-part"

SCRIPT = f"""
cd "$1" || exit 1
[ -z "$(find . -name '*
*' -print | head -n 1)" ] || {{ echo 'a file name contains a line break' >&2; exit 1; }}
all() {{ find . -path ./lost+found -prune -o "$@"; }}
all -exec stat -c '%f %u %g %s %Y %Z %n' {{}} + || exit 1
echo {MARK}
all -type f -exec sha256sum {{}} + || exit 1
echo {MARK}
all -type l -exec sh -c 'for l; do printf "%s\\n%s\\n" "$l" "$(readlink "$l")"; done' sh {{}} + || exit 1
"""
"""Prints the mode (hexadecimal), owner, group, size and times of everything except ``lost+found``, then the hash of
each file, then the target of each link. Works with BusyBox and with the GNU tools."""


@dataclass(frozen=True)
class Entry:
    """One file, folder or link. ``content`` is a file's hash and size, a link's target, or empty.

    ``written`` (mtime) and ``changed`` (ctime) are seconds since the epoch. Comparisons ignore them.
    """

    mode: int
    owner: int
    group: int
    content: str = ""
    written: int = field(default=0, compare=False)
    changed: int = field(default=0, compare=False)

    @property
    def is_file(self) -> bool:
        return stat.S_ISREG(self.mode)

    @property
    def is_empty(self) -> bool:
        return self.content.startswith("0 bytes")

    def __str__(self) -> str:
        return f"mode {self.mode & 0o7777:04o}, owner {self.owner}:{self.group}, {self.content or 'no content'}"


Tree = dict[str, Entry]


def read(pod: HelperPod, folder: str, timeout: float) -> Tree:
    """Returns the tree below ``folder`` in a pod, by path. Raises `Inconclusive` if it cannot be read completely, and
    `ApiError` and `TransportError`."""
    done = pod.run(SCRIPT, folder, timeout=timeout)
    if done.code:
        raise Inconclusive(
            f"{folder} in pod {pod.namespace}/{pod.name} cannot be read: {done.stderr[-500:]}"
        )
    return parse(done.stdout)


def parse(output: str) -> Tree:
    """Parses the output of `SCRIPT`. Raises `Inconclusive` if it is truncated."""
    parts = output.split(f"{MARK}\n")
    if len(parts) != 3:
        raise Inconclusive(f"the list of a volume's files is incomplete: {output[-200:]!r}")

    stats, hashes, links = (part.splitlines() for part in parts)
    contents = dict(zip(links[::2], links[1::2], strict=True))
    # Each line is 64 hex digits, two spaces and the name. GNU sha256sum starts it with a backslash if it has escaped
    # the name.
    for line in hashes:
        escaped = line.startswith("\\")
        line = line.removeprefix("\\")
        name = line[66:]
        contents[name.replace("\\\\", "\\") if escaped else name] = line[:64]

    tree: Tree = {}
    for line in stats:
        mode, owner, group, size, written, changed, name = line.split(" ", 6)
        kind = stat.S_IFMT(int(mode, 16))
        if kind in {stat.S_IFREG, stat.S_IFLNK} and name not in contents:
            raise Inconclusive(f"{name} disappeared: the volume changed while it was read")

        content = contents.get(name, "")
        if kind == stat.S_IFREG:
            content = f"{size} bytes, {content}"

        tree[name] = Entry(
            int(mode, 16), int(owner), int(group), content, int(written), int(changed)
        )
    return tree


def digest(tree: Mapping[str, Entry]) -> str:
    """Returns one hash of the whole tree. Equal trees have equal hashes."""
    checksum = sha256()
    for name in sorted(tree):
        entry = tree[name]
        checksum.update(
            f"{name}\0{entry.mode}\0{entry.owner}\0{entry.group}\0{entry.content}\0".encode()
        )
    return checksum.hexdigest()


def differences(expected: Mapping[str, Entry], restored: Mapping[str, Entry]) -> list[str]:
    """Returns a sentence for each path that is missing, extra or different in the restored tree."""
    messages = []
    for name in sorted(expected.keys() | restored.keys()):
        before = expected.get(name)
        other = restored.get(name)
        if other is None:
            messages.append(f"{name} is missing")
        elif before is None:
            messages.append(f"{name} is not in the source")
        elif before != other:
            messages.append(f"{name} has {other} instead of {before}")
    return messages
