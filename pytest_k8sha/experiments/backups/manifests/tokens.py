"""The Secrets that hold long-lived tokens of ServiceAccounts."""

from __future__ import annotations

import copy
import re
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.core.kubernetes.objects import annotations_of, name_of

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


def is_generated(secret: str, account: str) -> bool:
    """Whether a Secret has the name of a token that Kubernetes generated for a ServiceAccount before version 1.24."""
    return re.fullmatch(rf"{re.escape(account)}-token-[a-z0-9]{{5}}", secret) is not None


def is_requested(obj: Object) -> bool:
    """Whether an object is a token Secret that a user created. A new cluster fills it, but does not create it."""
    if obj.get("type") != "kubernetes.io/service-account-token":
        return False

    account = str(annotations_of(obj).get("kubernetes.io/service-account.name", ""))
    has_other_rule = normalize.skipped({**obj, "type": "Opaque"})
    return bool(account) and not has_other_rule and not is_generated(name_of(obj), account)


def emptied(secret: Object) -> Object:
    """Returns a token Secret without what is valid only in its own cluster."""
    secret = copy.deepcopy(secret)
    secret["metadata"]["annotations"].pop("kubernetes.io/service-account.uid", None)
    for key in ("token", "ca.crt"):
        (secret.get("data") or {}).pop(key, None)
    return secret
