"""Lets ``apply`` take Helm charts."""

from pytest_k8sha.clusters.verbs.sources import PackageFormat
from pytest_k8sha.systems.helm import charts

PACKAGE_FORMATS = [PackageFormat(charts.is_chart, charts.render)]
