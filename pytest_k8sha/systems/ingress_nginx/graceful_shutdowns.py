"""The preStop hook of ingress-nginx (``cmd/waitshutdown/main.go``)."""

from pytest_k8sha.rules.workloads.container_shutdown import GracefulShutdown

GRACEFUL_SHUTDOWNS = [GracefulShutdown("ingress-nginx", drain_command="/wait-shutdown")]
