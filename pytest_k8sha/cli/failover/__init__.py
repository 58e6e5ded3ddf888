"""The command ``k8sha failover``."""
