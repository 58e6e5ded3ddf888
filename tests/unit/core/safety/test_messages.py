"""A redacted message keeps its cause, and none of the secrets that are planted in it."""

from __future__ import annotations

import base64
import os
import random
import re
import string
import uuid

import pytest

from pytest_k8sha.core.safety.free_text import redact_text

CAUSES = [
    "Kubelet stopped posting node status.",
    (
        "NetworkReady=false reason:NetworkPluginNotReady message:Network plugin returns error: "
        "No CNI configuration file in /etc/cni/net.d/. Has your network provider started?"
    ),
    "could not get secret data: AccessDeniedException: not authorized to perform ssm:GetParameter",
    "kustomize build failed: accumulating resources: open base/web.yaml: no such file or directory",
    "dependency 'flux-system/zebra' is not ready",
    "InsufficientInstanceCapacity: no capacity for c7g.2xlarge in eu-north-1b",
    "ssh: handshake failed: knownhosts: key mismatch",
    "unhealthy members: ip-10-1-2-3.ec2.internal",
    "containers with unready status: [zebra okapi]",
    "back-off 5m0s restarting failed container=zebra pod=zebra-7d9c5b6f48-x2k4q_shop",
    'rpc error: code = Unavailable desc = "error while dialing: dial tcp 10.0.0.7:2379: i/o timeout"',
    "the token has expired",
    'MountVolume.SetUp failed for volume "tls" : secret "web-tls" not found',
    "exceeded quota: team-a, requested: limits.memory=2Gi",
]
MARKED_PLACES = [
    "password {} was rejected",
    "the password is {}",
    "the password for user app is {}",
    "the password was changed to {}",
    "wrong password for user app: {}",
    "invalid token: {}",
    "invalid token:{}",
    'token "{}" not found',
    "invalid API key {}",
    "client secret '{}' has expired",
    "login failed with {}",
    "passphrase: open {} now",
    "Authorization: Bearer {}",
    "Authorization: Basic {}",
    "X-Api-Key: {}",
    "CREATE USER app IDENTIFIED BY '{}'",
    "DB_PASSWORD={}",
    "password = {}",
    "SMTP_LOGIN_DATA={}",
    "host=db user=app password={} sslmode=require",
    "Server=db;Uid=app;Pwd={};",
    "postgres://app:{}@db:5432/shop",
    'Get "https://app:{}@db/health": EOF',
    "url=redis://:{}@cache:6379",
    "https://example.com/hooks/{}",
    "jdbc:mysql://db/shop?user=app&password={}",
    "GET /health?code={}",
    "app:{}@tcp(db:3306)/shop",
    "mysql -uroot -p{}",
    "redis-cli -a {} ping",
    "curl -u app:{} localhost",
    "run --db-pass={}",
    'args ["--login", "{}"]',
    '{{"user": "app", "password": "{}"}}',
    '{{"password":"{}"}}',
    'msg="cannot use the body {{\\"token\\": \\"{}\\"}}"',
    "map[password:{} user:app]",
    "{{Name:DB_PASSWORD Value:{}}}",
    "name: API_TOKEN, value: {}",
    'Invalid value: "{}"',
    'strconv.Atoi: parsing "{}": invalid syntax',
    'exec: "start the {} now": not found',
]
UNMARKED_PLACES = ["{}", "refused {} twice", 'cannot use "{}"', "failed: {}", "[{}]"]
WORD_LIKE = [
    *("monitor", "Frozen", "walrus", "hunter2", "Winter2031!", "ClockTower", "P@ssw0rd"),
    *("purple-window-ladder", "stable_bridge_7", "silent.tunnel", "chain(anchor;tree"),
]


def seeded(seed):
    return random.Random(seed)  # noqa: S311 - the secrets are made up


def random_secrets(generator):
    def text(alphabet, length):
        return "".join(generator.choices(alphabet, k=length))

    mixed = string.ascii_letters + string.digits
    lower = string.ascii_lowercase + string.digits
    return [
        text(mixed, 12),
        text(lower, 16),
        text(string.ascii_letters, 20),
        text(string.ascii_lowercase, 12),
        text(string.digits, 8),
        text(mixed + "!#$%&*+-_", 20),
        generator.randbytes(16).hex(),
        base64.b64encode(generator.randbytes(30)).decode(),
        base64.urlsafe_b64encode(generator.randbytes(32)).decode(),
        str(uuid.UUID(bytes=generator.randbytes(16))),
        f"{text(lower, 6)}.{text(lower, 16)}",
        f"key_live_{text(mixed, 24)}",
        "-".join(text(string.ascii_uppercase + string.digits, 5) for _ in range(5)),
    ]


def leaks(generator, places, secrets):
    """Returns the redacted messages that have five characters of their secret in a row."""
    found = []
    for place in places:
        for secret in secrets:
            before, after = generator.sample(CAUSES, 2)
            redacted = redact_text(f"{before}: {place.format(secret)}, {after}")

            pieces = re.findall(r"(?=([A-Za-z0-9]{5}))", secret)
            own_pieces = [piece for piece in pieces if piece not in before + place + after]
            if any(piece in redacted for piece in own_pieces):
                found.append((place, secret, redacted))
    return found


@pytest.mark.parametrize("message", CAUSES)
def test_words_codes_and_names_are_kept(message):
    assert redact_text(message) == message


@pytest.mark.parametrize("seed", range(5))
def test_a_random_secret_is_removed_wherever_it_stands(seed):
    generator = seeded(seed)

    assert leaks(generator, MARKED_PLACES + UNMARKED_PLACES, random_secrets(generator)) == []


@pytest.mark.parametrize("seed", range(3))
def test_a_password_of_words_is_removed_where_a_value_stands(seed):
    assert leaks(seeded(seed), MARKED_PLACES, WORD_LIKE) == []


def test_an_ordinary_word_that_nothing_marks_is_shown():
    """The limit that the manual states, and the positive control of `leaks`."""
    assert leaks(seeded(0), ["refused {} twice"], ["monitor"])


@pytest.mark.parametrize(
    "unit", ["a", "a.", "Ab", "a(", '"\\', "' ", "a=", "\\", "key ", "a://@", "1"]
)
def test_a_repetitive_message_takes_little_time(unit):
    started = os.times().user

    redact_text(unit * 100_000)

    assert os.times().user - started < 0.5
