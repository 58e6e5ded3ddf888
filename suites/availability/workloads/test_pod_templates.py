"""Scripts, probes and database servers in pod templates. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.rules.lint.containers import cluster_check

test_templates_have_no_errors = include(cluster_check.check_templates)
