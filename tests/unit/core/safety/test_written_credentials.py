"""Credentials in a person's words are masked, and what an auditor needs stays readable."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.safety.written_credentials import first_line_in, mask_prose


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


@pytest.mark.parametrize(
    "text",
    [
        "aws_secret_access_key = tulip",
        "password: |\n  tulip",
        "db_password:\n  tulip",
        '{"auths": {"registry": {"auth": "bWU6dHVsaXA="}}}',
        "notify: wecom+https://chat.example.com/tulip",
        "command: [client, --password, tulip]",
        "- --api-token\n- tulip",
        "machine db\n  login me\n  password tulip",
        "DB_PASS=tulip",
        "db:5432:orders:me:tulip",
        "me:tulip@gateway:9091",
        "https://example.com/report?sig=tulip",
    ],
)
def test_a_credential_in_a_file_is_found(text):
    assert first_line_in(f"# settings\n{text}\n") == 2


@pytest.mark.parametrize(
    "text",
    [
        "aws_secret_access_key = ${KEY}",
        "password: |\n  env:DB",
        "password:\n  secretName: db",
        "auth: kubernetes",
        "notify: slack+https://chat.example.com/$(HOOK)",
        "command: [client, --password, $(DB), --password-file, /etc/db]",
        "me:$(PASSWORD)@gateway:9091",
        "image: app:1@sha256:0123",
        "user: sso:ann@example.com",
        "https://example.com/report?sig=$(SIGNATURE)",
    ],
)
def test_references_and_ordinary_settings_are_accepted(text):
    assert first_line_in(text) is None
