"""Support for a fictional Memcached operator."""

from pytest_k8sha.extension import AddOn, Lazy, ReadRule, System

API_VERSION = "cache.example.com/v1"

SYSTEM = System(
    "Memcached",
    __name__,
    reads=[ReadRule("cache.example.com", ["memcacheds"], ["availability"])],
    provides=[
        AddOn(namespaces=["memcached-operator"]),
        Lazy("Check", ".checks:CHECKS"),
        Lazy("UndoHandler", ".undo_handlers:UNDO_HANDLERS"),
    ],
)
