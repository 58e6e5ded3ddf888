"""Redis and Valkey, which have the same protocol."""

import re

from pytest_k8sha.extension import Engine, Object, Status
from pytest_k8sha.systems.redis.database import RedisDatabase
from pytest_k8sha.systems.redis.session import RedisSession


def _is_silent_sentinel(container: Object, status: Status | None) -> bool:
    """Whether a container that does not respond starts a Sentinel and no other server."""
    command = " ".join([*(container.get("command") or []), *(container.get("args") or [])]).replace(" -c ", "\n")
    starts = re.findall(r"(?m)(?:^|exec |;|&&) *(?:\S*/)?(?:redis|valkey)-(sentinel|server)(?!\S)(.*)", command)
    sentinels = [program == "sentinel" or "--sentinel" in arguments for program, arguments in starts]
    return status is None and all(sentinels or [bool(re.search("-sentinel([:@]|$)", container.get("image", "")))])


DATABASE_ENGINES = [
    Engine(
        name=name.title(),
        programs=frozenset({f"{name}-server", f"{name}-sentinel"}),
        keywords="redis|valkey|sentinel",
        images=f"{name}(-cluster|-sentinel|-stack|-stack-server|-bundle)?",
        port=6379,
        connect=RedisSession,
        managers=r"(redis|valkey)-sentinel|--sentinel|sentinel[ .](monitor|conf)",
        database_class=RedisDatabase,
        clients_can_wait=True,
        is_voter=_is_silent_sentinel,
    )
    for name in ("redis", "valkey")
]
