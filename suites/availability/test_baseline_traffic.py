"""Baseline availability of the API and of each Service, measured by open-loop probes with no fault injected."""

from pytest_k8sha.checks.availability.control_plane import api_baseline
from pytest_k8sha.checks.availability.disruptions import baseline
from pytest_k8sha.core.catalogue.declaration import include

test_the_api_takes_reads_and_writes = include(api_baseline.check_reads_and_writes)
test_every_service_answers = include(baseline.check_services)
