"""Support for Keepalived."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "Keepalived",
    __name__,
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        Lazy("TextFormat", ".text_formats:TEXT_FORMATS"),
        Lazy("VirtualAddressSystem", ".virtual_addresses:VIRTUAL_ADDRESSES"),
    ],
)
