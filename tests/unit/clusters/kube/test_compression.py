"""Reads ask for gzip, as those of kubectl do."""

import pytest

from tests.beside import served
from tests.json_server import JsonServer, client_of


@pytest.mark.parametrize(("disabled", "encoding"), [(False, "gzip"), (True, "identity")])
def test_a_list_is_compressed_unless_the_kubeconfig_disables_it(disabled, encoding, tmp_path):
    with served(JsonServer()) as server:
        client = client_of({"server": server.url, "disable-compression": disabled}, tmp_path)

        assert client.get("/api/v1/pods") == {"kind": "Status"}

    assert server.encodings == [encoding]
