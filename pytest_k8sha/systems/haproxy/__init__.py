"""Support for HAProxy."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "HAProxy",
    __name__,
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        Lazy("MechanismKind", ".failover_mechanisms:FAILOVER_MECHANISMS"),
        Lazy("Subcommand", ".subcommands:SUBCOMMANDS"),
        Lazy("TextFormat", ".text_formats:TEXT_FORMATS"),
    ],
)
