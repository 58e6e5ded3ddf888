"""Registers Thanos Query, which serves the API of Prometheus. By default it omits the data of a lost endpoint."""

from dataclasses import replace
from functools import partial

from pytest_k8sha.systems.prometheus.client import Client
from pytest_k8sha.systems.prometheus.metric_sources import PROMETHEUS

METRIC_SOURCES = [
    replace(
        PROMETHEUS, name="thanos", connect=partial(Client, complete={"partial_response": "false"})
    )
]
