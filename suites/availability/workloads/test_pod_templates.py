"""Scripts, probes and database servers in pod templates. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.rules.lint.containers import cluster_check
from pytest_k8sha.suites.availability import setting_mistakes

test_templates_have_no_errors = include(cluster_check.check_templates)
test_no_setting_defeats_its_purpose = include(setting_mistakes.check_settings)
