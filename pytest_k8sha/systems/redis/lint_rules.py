"""What ``k8sha lint`` knows of the official images of Redis and Valkey."""

import re
from collections.abc import Iterator

from pytest_k8sha.extension import Container, Finding, Image, LintRules, lint_rule
from pytest_k8sha.lint.containers import memory
from pytest_k8sha.lint.containers.settings import setting
from pytest_k8sha.lint.declarations import ALL_IMAGES
from pytest_k8sha.lint.for_systems.system_rules import Dump, Server, base_lacks

REDIS = ("redis-server", "redis-cli")
VALKEY = ("valkey-server", "valkey-cli")


def _data_directory(container: Container) -> str | None:
    """The server saves to its working directory, unless an option or a configuration file names another."""
    option = setting(container, "dir")
    if option and not setting(container, "include", "sentinel"):
        return option.value

    is_default = (
        not re.search(r"\bdir\b|\.conf|sentinel", container.text) and not container.unseen_mounts
    )
    if not is_default:
        return None

    working_dir: str = container.spec.get("workingDir", "/data")
    return working_dir


@lint_rule(memory.MEMORY, images=ALL_IMAGES)
def _memory(container: Container) -> Iterator[Finding]:
    """Reports a dataset for which the memory limit has no room, in an image of any registry."""
    found = memory.server_setting(
        container,
        "redis|valkey|redis-stack(-server)?",
        "maxmemory",
        files=r"/(redis|valkey)\.conf$",
        short_base=1000,
    )
    if found:
        yield from memory.above_limit(container, found, share=0.75)


_SERVER = Server(
    programs=(REDIS[0], VALKEY[0]),
    data_directory=_data_directory,
    config_files={r"(redis|valkey)\.conf": "pass {path} as the first argument of the server"},
    replication=r"replicaof|slaveof|cluster|sentinel|\.conf",
)
_IMAGES = tuple(
    Image(
        repositories=(name,),
        programs=programs,
        lacks=base_lacks,
        variables=r"\w+_VERSION",
        server=_SERVER,
    )
    for name, programs in {"redis": REDIS, "valkey/valkey": (*REDIS, *VALKEY)}.items()
)
_DUMP = Dump(programs=(REDIS[1], VALKEY[1]), output=("--rdb",), only_with_output=True, host=("-h",))
LINT_RULES = [LintRules.of(__name__, programs=(*REDIS, *VALKEY), images=_IMAGES, dumps=(_DUMP,))]
