"""Support for Strimzi."""

from pytest_k8sha.extension import ReadRule, System

SYSTEM = System(
    "Strimzi",
    __name__,
    reads=[
        ReadRule("core.strimzi.io", ["strimzipodsets"], ["availability"]),
        ReadRule("kafka.strimzi.io", ["kafkanodepools", "kafkas"], ["availability"]),
    ],
)
