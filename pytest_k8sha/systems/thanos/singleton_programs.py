"""Two compactors that work on the same blocks create overlapping ones."""

from pytest_k8sha.rules.workloads.singletons import SingletonProgram

SINGLETON_PROGRAMS = [SingletonProgram("thanos", "compact")]
