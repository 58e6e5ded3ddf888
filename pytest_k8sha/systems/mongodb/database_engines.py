"""Registers MongoDB for discovery by process."""

from pytest_k8sha.extension import Engine
from pytest_k8sha.systems.mongodb.dumps import MongoDatabase
from pytest_k8sha.systems.mongodb.session import MongoSession
from pytest_k8sha.systems.mongodb.transports import PORT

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
