"""The messages of real clusters keep their cause when they are redacted."""

from __future__ import annotations

import gzip
import json
import re

import pytest

from pytest_k8sha.core.safety import cluster_secrets
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.models.diagnosis.symptom import MESSAGE_LENGTH
from tests.third_party import data

DUMPS = ["gke-1.14", "k3s-1.32", "kurl-1.23", "openshift-aws", "openshift-azure"]


def reasons_and_messages(value):
    if isinstance(value, dict):
        if value.get("message") and isinstance(value["message"], str):
            yield str(value.get("reason") or value.get("type")), value["message"]
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            yield from reasons_and_messages(item)


def messages_of(dump):
    """Returns up to three differently worded messages for each reason, so that frequent ones do not dominate."""
    by_reason = {}
    with gzip.open(dump, "rt") as lines:
        for obj in map(json.loads, lines):
            status = obj if obj["kind"] == "Event" else obj.get("status")
            for reason, message in reasons_and_messages(status):
                wording = tuple(filter(str.isalpha, message.split()))
                by_reason.setdefault(reason, {}).setdefault(wording, message)
    return [message for group in by_reason.values() for message in list(group.values())[:3]]


def lost_words(message):
    """Returns the words, codes and parts of names that a finding would quote, and that redaction removes."""
    without_urls = re.sub(r"\w+://\S+", "", message[:MESSAGE_LENGTH].replace("\\n", " "))
    words = [word for word in re.findall(r"[^\W_]{3,}", without_urls) if word.isalpha()]
    redacted = redact_text(message)
    return [word for word in words if word not in redacted]


@pytest.mark.parametrize("name", DUMPS)
def test_nine_in_ten_messages_lose_no_word(name):
    """With a login that has read the Secrets. Any other loses the names that could be passwords too."""
    messages = messages_of(data(f"dumps/{name}.jsonl.gz"))
    secrets = cluster_secrets.ClusterSecrets()
    secrets.is_complete = True

    with cluster_secrets.in_use(lambda: [secrets]):
        damaged = [message for message in messages if lost_words(message)]

    assert len(messages) >= 20
    assert len(damaged) <= len(messages) / 10
