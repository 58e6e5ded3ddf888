"""The flag that keeps an entry point of Traefik serving after SIGTERM."""

from pytest_k8sha.rules.workloads.container_shutdown import GracefulShutdown

GRACEFUL_SHUTDOWNS = [GracefulShutdown("Traefik", delay_flag=r"\S+\.requestAcceptGraceTimeout")]
