"""Keys in PEM files, detached signatures that openssl verifies, and in-toto Statements in DSSE envelopes."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Any

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from google.protobuf.json_format import MessageToDict
from in_toto_attestation.v1.resource_descriptor import ResourceDescriptor
from in_toto_attestation.v1.statement import Statement
from securesystemslib import exceptions
from securesystemslib.dsse import Envelope
from securesystemslib.signer import CryptoSigner, Signature, SSlibKey

from pytest_k8sha.core import commands, limits
from pytest_k8sha.core.errors import UsageError

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.types import PublicKeyTypes

PAYLOAD_TYPE = "application/vnd.in-toto+json"
PREDICATE_TYPE = "https://k8sha.dev/evidence/v1"
_NEW_KEY = "create one with `openssl genpkey -algorithm ed25519 -out evidence.key`"
_PUBLIC_PART = "the signer exports it with `openssl pkey -in evidence.key -pubout`"


class PublicKey:
    """Verifies signatures. ``fingerprint`` is the SHA-256 of the key's DER form."""

    def __init__(self, key: PublicKeyTypes) -> None:
        if isinstance(key, ed25519.Ed25519PublicKey):
            self.scheme = "ed25519"
        elif isinstance(key, ec.EllipticCurvePublicKey) and isinstance(key.curve, ec.SECP256R1):
            self.scheme = "ecdsa-sha2-nistp256"
        elif isinstance(key, rsa.RSAPublicKey) and key.key_size >= 2048:
            self.scheme = "rsa-pkcs1v15-sha256"
        else:
            allowed = ["Ed25519", "ECDSA P-256", "RSA of 2048 bits or more"]
            raise UsageError("this type of key is not supported", allowed=allowed, remedy=_NEW_KEY)

        form = serialization.PublicFormat.SubjectPublicKeyInfo
        self.pem = key.public_bytes(serialization.Encoding.PEM, form)
        self.fingerprint = sha256(key.public_bytes(serialization.Encoding.DER, form)).hexdigest()
        self.key = SSlibKey.from_crypto(key, self.fingerprint, self.scheme)

    @classmethod
    def from_pem(cls, pem: bytes, name: str) -> PublicKey:
        """Parses a key. Raises `UsageError`, which calls the file ``name``."""
        try:
            return cls(serialization.load_pem_public_key(pem))
        except ValueError, UnsupportedAlgorithm:
            raise UsageError(
                "the file holds no public key in PEM form", value=name, remedy=_PUBLIC_PART
            ) from None

    @classmethod
    def load(cls, path: Path) -> PublicKey:
        return cls.from_pem(_read(path, _PUBLIC_PART), str(path))

    def verifies(self, signature: bytes, content: bytes) -> bool:
        """Whether this key made a detached signature of the content."""
        try:
            self.key.verify_signature(Signature(self.fingerprint, signature.hex()), content)
        except exceptions.UnverifiedSignatureError:
            return False
        return True

    def statement(self, content: bytes) -> dict[str, Any] | None:
        """Returns the Statement in an envelope; None unless this key signed it."""
        try:
            envelope = Envelope.from_dict(json.loads(content))
            envelope.verify([self.key], 1)
            if envelope.payload_type != PAYLOAD_TYPE:
                return None
            return dict(json.loads(envelope.payload))
        except exceptions.Error, ValueError, KeyError, TypeError, AttributeError, RecursionError:
            return None

    def openssl_command(self, signature: str, file: str) -> str:
        """Returns the command that verifies a detached signature with ``public-key.pem``."""
        if self.scheme == "ed25519":
            template = (
                "openssl pkeyutl -verify -pubin -inkey public-key.pem -rawin -sigfile {} -in {}"
            )
            return commands.command(template, signature, file)
        return commands.command(
            "openssl dgst -sha256 -verify public-key.pem -signature {} {}", signature, file
        )


class SigningKey:
    """Signs with the private key in a PEM file. Raises `UsageError` when the file holds none that can be used."""

    def __init__(self, path: Path) -> None:
        pem = _read(path, _NEW_KEY)
        encrypted = b"ENCRYPTED" in pem
        try:
            passphrase = os.environ.get("K8SHA_KEY_PASSPHRASE", "").encode() if encrypted else None
            key = serialization.load_pem_private_key(pem, passphrase)
        except ValueError, TypeError, UnsupportedAlgorithm:
            raise UsageError(
                "the key cannot be decrypted"
                if encrypted
                else "the file holds no private key in PEM form",
                value=str(path),
                remedy="set K8SHA_KEY_PASSPHRASE to its passphrase" if encrypted else _NEW_KEY,
            ) from None

        self.public = PublicKey(key.public_key())
        self._signer = CryptoSigner(key, self.public.key)

    def sign(self, content: bytes) -> bytes:
        """Returns a detached signature of the content."""
        return bytes.fromhex(self._signer.sign(content).signature)

    def attest(self, digests: Mapping[str, str], predicate: dict[str, Any]) -> bytes:
        """Returns a signed envelope with a Statement about the files that have these SHA-256 digests."""
        subjects = [
            ResourceDescriptor(name=name, digest={"sha256": digest}).pb
            for name, digest in digests.items()
        ]
        statement = Statement(subjects, PREDICATE_TYPE, predicate)
        statement.validate()
        # protobuf would turn counts into floats.
        document = MessageToDict(statement.pb) | {"predicate": predicate}
        envelope = Envelope(json.dumps(document, indent=1).encode(), PAYLOAD_TYPE, {})
        envelope.sign(self._signer)
        return json.dumps(envelope.to_dict(), indent=1).encode() + b"\n"


def _read(path: Path, remedy: str) -> bytes:
    if "-----BEGIN" in str(path):  # the error below would print the key
        raise UsageError("--key takes the path of a file, not the key itself")
    try:
        return limits.read_bytes(path)
    except OSError as error:
        raise UsageError(
            f"the key cannot be read: {error.strerror}", value=str(path), remedy=remedy
        ) from error
