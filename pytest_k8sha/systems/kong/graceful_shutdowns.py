"""The preStop hook of Kong."""

from pytest_k8sha.rules.workloads.container_shutdown import GracefulShutdown

GRACEFUL_SHUTDOWNS = [GracefulShutdown("Kong", sleep_command=r"\bkong quit --wait[= ]")]
