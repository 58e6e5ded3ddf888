"""Issues JSON Web Tokens with a key that exists only in memory, for one trial."""

from __future__ import annotations

import base64
import json

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from pytest_k8sha.core import clock

ISSUER = "mesh-trial@k8sha.invalid"
_KEY = {"alg": "RS256", "kid": "k8sha"}


class TokenIssuer:
    """Signs tokens with a new RSA key, and provides the key set with which a mesh verifies them."""

    def __init__(self) -> None:
        self._key = rsa.generate_private_key(public_exponent=65537, key_size=2048)

    @property
    def jwks(self) -> str:
        """The public key, as a JSON Web Key Set."""
        numbers = self._key.public_key().public_numbers()
        key = {
            "kty": "RSA",
            "n": _encode(numbers.n.to_bytes(256)),
            "e": _encode(numbers.e.to_bytes(3)),
        }
        return json.dumps({"keys": [key | _KEY]})

    def token(self, lifetime: int = 3600) -> str:
        """Returns a signed token. With a negative ``lifetime``, in seconds, the token has expired."""
        claims = {"iss": ISSUER, "sub": "caller", "exp": int(clock.epoch()) + lifetime}
        text = ".".join(
            _encode(json.dumps(part).encode()) for part in ({"typ": "JWT", **_KEY}, claims)
        )
        return (
            f"{text}.{_encode(self._key.sign(text.encode(), padding.PKCS1v15(), hashes.SHA256()))}"
        )


def _encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")
