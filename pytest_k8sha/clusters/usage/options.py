"""The keys of a cluster that name its monitoring server."""

from __future__ import annotations

import re

from pydantic import BaseModel, Field, field_validator, model_validator

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.network.http_auth import AuthSettings

_LABEL = r"[A-Za-z_]\w*=[^+]+"


class MonitoringOptions(BaseModel):
    """A part of the options of the providers ``context`` and ``twin``."""

    prometheus: str | None = Field(
        default=None, description="the base URL of a Prometheus, for the peaks and trend of usage"
    )
    prometheus_token: str | None = Field(
        default=None, description="its bearer token, as env:VARIABLE or file:/ABSOLUTE/PATH"
    )
    prometheus_labels: str | None = Field(
        default=None,
        pattern=rf"^{_LABEL}(\+{_LABEL})*$",
        description="the labels of this cluster's series, if it has several clusters: NAME=VALUE[+NAME=VALUE]",
    )
    prometheus_username: str | None = Field(
        default=None,
        coerce_numbers_to_str=True,
        description="the user for its basic authentication",
    )
    prometheus_password: str | None = Field(
        default=None,
        coerce_numbers_to_str=True,
        description="that user's password, as env:VARIABLE or file:/ABSOLUTE/PATH",
    )
    prometheus_headers: str | None = Field(
        default=None,
        description="its HTTP headers: NAME=VALUE[+NAME=VALUE]; a value can be env:VARIABLE or file:/ABSOLUTE/PATH",
    )
    prometheus_sigv4_region: str | None = Field(
        default=None, description="the AWS region for which its requests are signed with SigV4"
    )

    def auth_settings(self) -> AuthSettings:
        headers = {}
        if self.prometheus_headers:
            for pair in self.prometheus_headers.split("+"):
                name, _, value = pair.partition("=")
                headers[name] = value

        return AuthSettings(
            token=self.prometheus_token or "",
            username=self.prometheus_username or "",
            password=self.prometheus_password or "",
            headers=headers,
            sigv4_region=self.prometheus_sigv4_region or "",
        )

    # These raise `UsageError`, because the message of a validation error would quote the secret.

    @field_validator("prometheus")
    @classmethod
    def _validate_url(cls, url: str | None) -> str | None:
        if url is None:
            return None
        if "@" in url or "?" in url:
            problem = "the URL of Prometheus must have neither credentials nor parameters"
            remedy = "use the key prometheus_token, or prometheus_username and prometheus_password"
            raise UsageError(problem, remedy=remedy)
        return http_request.checked(url).rstrip("/").removesuffix("/api/v1")

    @field_validator("prometheus_token")
    @classmethod
    def _validate_token(cls, reference: str | None) -> str | None:
        if reference and not re.fullmatch(r"env:\w+|file:/.+", reference):
            remedy = "write env:VARIABLE or file:/ABSOLUTE/PATH"
            raise UsageError("prometheus_token must not be the token itself", remedy=remedy)
        return reference

    @model_validator(mode="after")
    def _require_url(self) -> MonitoringOptions:
        has_key = any(getattr(self, key) for key in MonitoringOptions.model_fields)
        if has_key and not self.prometheus:
            raise UsageError("no Prometheus is named", remedy="add the key prometheus=URL")
        return self

    @model_validator(mode="after")
    def _validate_auth(self) -> MonitoringOptions:
        problem = self.auth_settings().problem()
        if problem:
            raise UsageError(f"the keys for Prometheus are invalid: {problem}")
        return self
