"""Redis and Valkey, which have the same protocol."""

from pytest_k8sha.databases.engine import Engine
from pytest_k8sha.systems.redis.database import RedisDatabase
from pytest_k8sha.systems.redis.session import RedisSession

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
    )
    for name in ("redis", "valkey")
]
