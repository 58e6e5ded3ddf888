"""Credentials in a person's words are masked, and what an auditor needs stays readable."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.safety.written_credentials import mask_prose


@pytest.mark.parametrize(
    ("sentence", "secret"),
    [
        ("The password is {}.", "tulipfield"),
        ("The password of the standby was {}, I think", "tulip-field-7"),
        ("The password is {} and Sam has it", "Winter-2026"),
        ("The passphrase is '{}' for now", "tulips in a field"),
        ("The PIN is {}", "4711"),
        ("We log in as admin / {} on the bastion", "Tul1p!field"),
        ("Use the password {} there", "tulip77"),
        ("Open postgres://app:{}@db/orders", "tulip"),
        ("Run mysql -u root -p{} on the standby", "tulipfield"),
        ("curl -u admin:{} the health page", "tulipfield"),
        ("It is {}", "AKIA" + "TULIP234" * 2),
        ("Post to https://hooks.slack.com/services/{}", "T1/B2/tulip"),
    ],
)
def test_a_credential_is_masked(sentence, secret):
    masked = mask_prose(sentence.format(secret))

    assert secret not in masked
    assert mask_prose(masked) == masked


def test_the_question_can_mark_an_answer_as_a_credential():
    assert "tulip77" not in mask_prose("tulip77", "What is the root password?")


@pytest.mark.parametrize(
    "sentence",
    [
        "The password is in 1Password, and Sam has the key.",
        "The password was rotated. The token is valid.",
        "Nobody knew where the password is kept.",
        "The token was wrong, see INC-20431 of 2026-03-10.",
        "The Secret db-2 in eu-west-1 comes from kv/prod/db, in base64.",
        "Ask ops@example.com in #incident-7 for the login: https://wiki.example.com/p/4711",
        "The key is in the Secret k8s-backup of the cluster prod-k8s.",
        "We promote postgres2 within 15min.",
    ],
)
def test_an_answer_without_a_credential_is_unchanged(sentence):
    assert mask_prose(sentence) == sentence
