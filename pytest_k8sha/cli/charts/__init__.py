"""The command ``k8sha chart``."""
