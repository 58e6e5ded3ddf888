"""The listing of the release. The programs are run by tests, and are none of this run's own."""

import gzip
import json
from pathlib import Path

import pytest

collect_ignore = ["programs"]

RELEASES = ("652366b7e",)


@pytest.fixture(scope="session", params=RELEASES)
def promised(request):
    """The surface of one release."""
    return json.loads(
        gzip.decompress((Path(__file__).parent / f"releases/{request.param}.json.gz").read_bytes())
    )
