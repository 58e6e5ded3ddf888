"""Two replicas of external-dns send conflicting updates, so its chart allows at most one."""

from pytest_k8sha.rules.workloads.singletons import SingletonProgram

SINGLETON_PROGRAMS = [SingletonProgram("external-dns")]
