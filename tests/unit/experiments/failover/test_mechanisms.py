"""Failover mechanisms that run a program, call an HTTP endpoint, or update a DNS record."""

from __future__ import annotations

from pathlib import Path
from socketserver import StreamRequestHandler, TCPServer
from types import SimpleNamespace

import dns.message
import dns.rcode
import dns.rrset
import dns.tsigkeyring
import dns.update
import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ImpactRefused, UsageError
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.experiments.failover.http_server import Response, Server
from pytest_k8sha.experiments.failover.mechanisms.base import (
    Guarded,
    MechanismFailed,
    Pointed,
    Status,
    SwitchRefused,
    status_of,
)
from pytest_k8sha.experiments.failover.mechanisms.commands import Ordered, perform
from pytest_k8sha.experiments.failover.mechanisms.factory import DnsUpdate
from pytest_k8sha.experiments.failover.plan import Orders, Records
from tests.beside import served, soon, unreachable_url

MEMBERS = ["east", "west"]


def command_mechanism(folder, **commands):
    defaults = {
        "status": ["cat", "active"],
        "switch": ["true"],
        "drain": ["true"],
        "failback": ["true"],
    }
    return Ordered(Orders.model_validate(defaults | commands), MEMBERS, folder)


class TestPrograms:
    def test_switch_receives_the_target(self, tmp_path):
        mechanism = command_mechanism(tmp_path, switch=["sh", "-c", "echo ${to} > active"])

        mechanism.switch("west")

        assert mechanism.status() == Status("west")

    def test_drain_receives_the_member_and_runs_in_the_folder_of_the_plan(self, tmp_path):
        mechanism = command_mechanism(tmp_path, drain=["sh", "-c", "echo not-${member} > output"])

        mechanism.drain("west")

        assert (tmp_path / "output").read_text() == "not-west\n"

    def test_the_status_may_be_a_json_object(self, tmp_path):
        (tmp_path / "active").write_text('{"active": "east", "ready": false, "said": "alone"}')

        assert command_mechanism(tmp_path).status() == Status("east", ready=False, said="alone")

    def test_the_status_may_be_a_quoted_name(self):
        assert status_of(' "west"\n', MEMBERS, "the program") == Status("west")

    @pytest.mark.parametrize("output", ["<html>", "", "north", "[]", '{"active": null}'])
    def test_a_status_without_a_known_member_is_a_failure(self, tmp_path, output):
        (tmp_path / "active").write_text(output)

        with pytest.raises(MechanismFailed, match="names no member"):
            command_mechanism(tmp_path).status()

    def test_a_nonzero_exit_of_status_is_a_failure(self, tmp_path):
        with pytest.raises(MechanismFailed, match="No such file"):
            command_mechanism(tmp_path, status=["cat", "missing"]).status()

    def test_a_nonzero_exit_of_switch_is_a_refusal(self, tmp_path):
        mechanism = command_mechanism(tmp_path, switch=["sh", "-c", "echo too late >&2; exit 3"])

        with pytest.raises(SwitchRefused, match="too late"):
            mechanism.switch("west")

    def test_a_missing_program_is_a_failure(self, tmp_path):
        with pytest.raises(MechanismFailed, match="could not be started"):
            command_mechanism(tmp_path, switch=["./missing"]).switch("west")

    def test_a_hanging_program_fails_at_the_timeout(self, tmp_path):
        mechanism = command_mechanism(tmp_path, switch=["sleep", "30"], timeout=0.2)
        started = clock.now()

        with pytest.raises(MechanismFailed, match=r"did not end within 0\.2 s"):
            mechanism.switch("west")

        assert clock.now() - started < 20

    def test_a_timeout_also_kills_child_processes(self, tmp_path):
        """A surviving child could cut the network long after the fault was undone."""
        script = "sh -c 'echo $$ > part; mv part pid; sleep 60; touch cut'; true"

        for timeout in (0.2, 2.0, 20.0):  # a busy machine takes a while to start two shells
            with pytest.raises(MechanismFailed, match=f"did not end within {timeout:g} s"):
                perform(["sh", "-c", script], timeout=timeout, folder=tmp_path)
            if (tmp_path / "pid").exists():
                break

        child_pid = int((tmp_path / "pid").read_text())
        soon(lambda: ProcessId.of(child_pid) is None, "the inner shell has ended")


class FakeLoadBalancer:
    """Records each request, and returns ``response``."""

    def __init__(self):
        self.response = Response(200, "east")
        self.requests = []
        self.server = Server("127.0.0.1:0", self.respond)
        self.url = f"http://127.0.0.1:{self.server.server_port}"

    def respond(self, request):
        self.requests.append((request.method, request.path, request.query.get("to")))
        return self.response


@pytest.fixture
def balancer():
    fake = FakeLoadBalancer()
    with served(fake.server):
        yield fake


class TestHttp:
    def test_the_status_is_read_with_get(self, tmp_path, balancer):
        status = command_mechanism(tmp_path, status=f"{balancer.url}/status").status()

        assert status == Status("east")
        assert balancer.requests == [("GET", "/status", None)]

    def test_a_command_is_sent_with_post(self, tmp_path, balancer):
        command_mechanism(tmp_path, failback=f"{balancer.url}/failback").failback()

        assert balancer.requests == [("POST", "/failback", None)]

    @pytest.mark.parametrize(
        ("status", "error", "message"),
        [(409, SwitchRefused, "409: east"), (500, MechanismFailed, "500")],
        ids=["4xx", "5xx"],
    )
    def test_only_a_client_error_is_a_refusal(self, tmp_path, balancer, status, error, message):
        balancer.response = Response(status, "east")
        mechanism = command_mechanism(tmp_path, switch=balancer.url + "/switch?to=${to}")

        with pytest.raises(error, match=message):
            mechanism.switch("west")

        assert balancer.requests == [("POST", "/switch", "west")]

    def test_an_unreachable_endpoint_is_a_failure(self, tmp_path):
        with unreachable_url() as url, pytest.raises(MechanismFailed, match="got no answer"):
            command_mechanism(tmp_path, switch=url).switch("west")


def error_of(action):
    with pytest.raises((MechanismFailed, SwitchRefused)) as caught:
        perform(action, timeout=0.5)
    return str(caught.value)


class TestSecretsInErrors:
    def test_a_timeout_omits_the_arguments(self):
        assert "hunter2" not in error_of(["sh", "-c", "sleep 30", "-u", "ops:hunter2"])

    @pytest.mark.parametrize("status", [409, 503])
    def test_an_http_error_omits_the_query(self, balancer, status):
        balancer.response = Response(status, "no")

        assert "hunter2" not in error_of([f"{balancer.url}/switch?token=hunter2"])

    def test_a_connection_error_omits_the_query(self):
        with unreachable_url() as url:
            assert "hunter2" not in error_of([f"{url}/switch?token=hunter2"])

    def test_an_invalid_status_omits_the_query(self, tmp_path, balancer):
        balancer.response = Response(200, "north")
        mechanism = command_mechanism(tmp_path, status=f"{balancer.url}/status?token=hunter2")

        with pytest.raises(MechanismFailed, match=f"{balancer.url}/status names no member"):
            mechanism.status()


class TestCeilingBelowDisrupt:
    @pytest.fixture
    def guarded(self, tmp_path):
        commands = {name: ["touch", "sent"] for name in ("switch", "drain", "failback")}
        clusters = {
            "east": SimpleNamespace(ceiling=Impact.DISRUPT),
            "west": SimpleNamespace(ceiling=Impact.EXERCISE),
        }
        return Guarded(command_mechanism(tmp_path, status=["echo", "east"], **commands), clusters)

    def test_the_status_can_be_read(self, guarded):
        assert guarded.status() == Status("east")

    @pytest.mark.parametrize(
        ("command", "arguments"),
        [("switch", ["west"]), ("drain", ["east"]), ("failback", [])],
        ids=["switch", "drain", "failback"],
    )
    def test_no_command_is_sent(self, guarded, tmp_path, command, arguments):
        with pytest.raises(
            ImpactRefused, match="above the ceiling of west; the command was not sent"
        ):
            getattr(guarded, command)(*arguments)

        assert not (tmp_path / "sent").exists()


class RecordingMechanism(Pointed):
    def __init__(self, members, active):
        super().__init__(members)
        self.history = [active]

    def status(self):
        return Status(self.history[-1])

    def switch(self, to):
        self.history.append(to)


@pytest.mark.parametrize(
    ("drained", "history"), [("c", ["b"]), ("b", ["b", "a"])], ids=["standby", "active member"]
)
def test_only_draining_the_active_member_moves_users(drained, history):
    mechanism = RecordingMechanism(["a", "b", "c"], active="b")

    mechanism.drain(drained)

    assert mechanism.history == history


TSIG_SECRET = "c2VjcmV0IG9mIHRoZSB0ZXN0"
ADDRESSES = {"east": "192.0.2.1", "west": "192.0.2.2"}


class DnsHandler(StreamRequestHandler):
    def handle(self):
        length = int.from_bytes(self.rfile.read(2), "big")
        keyring = dns.tsigkeyring.from_text({"failover": TSIG_SECRET})
        request = dns.message.from_wire(self.rfile.read(length), keyring=keyring)

        self.wfile.write(self.server.respond(request).to_wire(prepend_length=True))


class FakeDnsServer(TCPServer):
    """Serves one A record, and accepts only signed updates."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), DnsHandler)
        self.record = ADDRESSES["east"]

    def respond(self, request):
        response = dns.message.make_response(request)
        if not isinstance(request, dns.update.UpdateMessage):
            response.answer.append(dns.rrset.from_text("shop.example.", 30, "IN", "A", self.record))
        elif request.had_tsig:
            # The deletion of the old record is an empty set.
            (added,) = [rrset for rrset in request.update if rrset]
            (address,) = added
            self.record = str(address)
        else:
            response.set_rcode(dns.rcode.REFUSED)
        return response


def dns_mechanism(folder, server, secret=TSIG_SECRET, **overrides):
    (folder / "key").write_text(secret)
    records = Records(
        server=f"localhost:{server.server_address[1]}",  # a name, which must be resolved
        zone="example",
        name="shop",
        addresses=ADDRESSES,
        key="failover",
        secret=Path("key"),
    )
    return DnsUpdate(records.model_copy(update=overrides), MEMBERS, folder)


class TestDnsUpdate:
    @pytest.fixture
    def server(self):
        with served(FakeDnsServer()) as server:
            yield server

    def test_the_status_is_the_member_that_the_record_points_to(self, tmp_path, server):
        assert dns_mechanism(tmp_path, server).status() == Status("east")

    def test_a_drain_points_the_record_to_the_standby(self, tmp_path, server):
        mechanism = dns_mechanism(tmp_path, server)

        mechanism.drain("east")

        assert server.record == ADDRESSES["west"]
        assert mechanism.status() == Status("west")

    def test_a_failback_points_the_record_to_the_primary(self, tmp_path, server):
        server.record = ADDRESSES["west"]
        mechanism = dns_mechanism(tmp_path, server)

        mechanism.failback()

        assert mechanism.status() == Status("east")

    def test_a_rejected_update_is_a_refusal(self, tmp_path, server):
        with pytest.raises(SwitchRefused, match="REFUSED"):
            dns_mechanism(tmp_path, server, key="").switch("west")

    @pytest.mark.parametrize(
        "setting", [{"name": "sh..op"}, {"secret": "c2VjcmV"}], ids=["name", "secret"]
    )
    def test_a_malformed_setting_is_a_usage_error(self, tmp_path, server, setting):
        with pytest.raises(UsageError):
            dns_mechanism(tmp_path, server, **setting)

    def test_an_unknown_address_is_a_failure(self, tmp_path, server):
        server.record = "192.0.2.9"

        with pytest.raises(MechanismFailed, match="names no member"):
            dns_mechanism(tmp_path, server).status()

    def test_a_stopped_server_is_a_failure(self, tmp_path):
        with served(FakeDnsServer()) as server:
            mechanism = dns_mechanism(tmp_path, server)

        with pytest.raises(MechanismFailed, match="no usable answer"):
            mechanism.switch("west")
