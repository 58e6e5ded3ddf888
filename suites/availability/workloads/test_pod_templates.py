"""Scripts, probes and database servers in pod templates. Read-only."""

from pytest_k8sha.checks.availability import setting_mistakes
from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.lint.containers import cluster_check

test_templates_have_no_errors = include(cluster_check.check_templates)
test_no_setting_defeats_its_purpose = include(setting_mistakes.check_settings)
