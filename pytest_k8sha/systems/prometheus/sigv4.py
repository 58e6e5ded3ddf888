"""Signs requests for Amazon Managed Service for Prometheus, with the default credentials of the AWS SDK."""

from __future__ import annotations

from collections.abc import Mapping

from pytest_k8sha.core.network import api_only
from pytest_k8sha.extension import Inconclusive, UsageError

SECRET_HEADERS = ("Authorization", "X-Amz-Security-Token")

_SERVICE = "aps"
_REMEDY = "log in to AWS, set AWS_PROFILE, or give the pod's ServiceAccount an IAM role"


class Signer:
    """Looks for credentials with the first request. The SDK renews those that expire."""

    def __init__(self, region: str) -> None:
        try:
            from botocore.session import Session
        except ImportError as error:
            raise UsageError("SigV4 needs boto3", remedy="pip install boto3") from error

        self._region = region
        self._session = Session()

    def signed(self, url: str, headers: Mapping[str, str]) -> dict[str, str]:
        """Returns the headers of a GET request with its signature. Raises `Inconclusive` without credentials."""
        from botocore.auth import SigV4Auth
        from botocore.awsrequest import AWSRequest
        from botocore.exceptions import BotoCoreError, ClientError

        # The SDK may start a credential process, whose connections cannot be refused.
        api_only.refuse("the lookup of AWS credentials")

        try:
            credentials = self._session.get_credentials()
            if credentials is None:
                raise Inconclusive("there are no AWS credentials for SigV4", remedy=_REMEDY)
            current = credentials.get_frozen_credentials()
        # The SDK raises RuntimeError for credentials that have expired.
        except (BotoCoreError, ClientError, OSError, ValueError, RuntimeError) as error:
            # Its message can have the output of a credential process.
            problem = f"the AWS credentials for SigV4 cannot be read ({type(error).__name__})"
            raise Inconclusive(problem, remedy=_REMEDY) from None

        request = AWSRequest("GET", url, headers=dict(headers))
        SigV4Auth(current, _SERVICE, self._region).add_auth(request)
        return dict(request.headers.items())
