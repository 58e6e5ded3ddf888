"""Support for Kong."""

from pytest_k8sha.extension import AddOn, GracefulShutdown, System

SYSTEM = System(
    "Kong",
    __name__,
    provides=[
        AddOn(
            graceful_shutdowns=[GracefulShutdown("Kong", sleep_command=r"\bkong quit --wait[= ]")]
        )
    ],
)
