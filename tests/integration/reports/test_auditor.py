"""The evidence of a real drill, checked with the auditor's own programs: sha256sum, openssl and compliance-trestle."""

from __future__ import annotations

import json
import re
import shutil
import threading
from base64 import b64decode
from collections.abc import Iterator
from datetime import timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from sys import executable

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from pytest_k8sha.core import clock
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from tests.unit import report_sample
from tests.unit.audits.command import k8sha
from tests.unit.core.safety.sample_record import ANCHOR, LINES, RECORD, problems
from tests.unit.drill_sample import write_drill

PACK = "evidence pack drill --key evidence.key --no-pdf -o evidence.tar.gz"
VERIFY = "verify evidence --key evidence.pub"
AUTHORITY = """
[tsa]
default_tsa = local
[local]
serial = serial
signer_cert = tsa.pem
signer_key = tsa.key
signer_digest = sha256
default_policy = 1.2.3.4
digests = sha256
[certificate]
extendedKeyUsage = critical,timeStamping
"""


def shell(script: str, *, check: bool = True) -> processes.Completed:
    return processes.run(["sh", "-ec", script], timeout=300, check=check)


def instructions() -> str:
    return "\n".join(
        ["cd evidence", *re.findall(r"(?m)^    (\S.*)", Path("evidence/VERIFY.txt").read_text())]
    )


@pytest.fixture(autouse=True)
def _desk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    if not shutil.which("sha256sum") or not re.match(
        r"OpenSSL [3-9]", shell("openssl version", check=False).stdout
    ):
        pytest.skip("needs sha256sum and OpenSSL 3")
    monkeypatch.chdir(tmp_path)
    shutil.copytree(RECORD.parent, "drill")
    shell(
        "openssl genpkey -algorithm ed25519 -out evidence.key; openssl pkey -in evidence.key -pubout -out evidence.pub"
    )


class Authority(BaseHTTPRequestHandler):
    """`openssl ts` behind HTTP. The path /replay repeats the last answer, /page is not an authority, and /ascending and
    /descending sort the certificates."""

    def do_POST(self) -> None:
        Path("query").write_bytes(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path not in {"/replay", "/page"}:
            shell("openssl ts -reply -config tsa.cnf -queryfile query -out reply")
        if self.path.endswith("scending"):
            chain = x509.load_pem_x509_certificates(
                Path("tsa.pem").read_bytes() + Path("tsa-ca.pem").read_bytes()
            )
            encoded = [
                certificate.public_bytes(serialization.Encoding.DER) for certificate in chain
            ]
            first, second = sorted(encoded, reverse=self.path == "/descending")
            Path("reply").write_bytes(
                Path("reply").read_bytes().replace(second + first, first + second)
            )
            assert first + second in Path("reply").read_bytes()
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(b"<html>" if self.path == "/page" else Path("reply").read_bytes())


@pytest.fixture
def tsa() -> Iterator[str]:
    Path("tsa.cnf").write_text(AUTHORITY)
    request = "openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    shell(f"""echo 01 > serial
        for name in tsa-ca other-ca; do {request} -x509 -subj /CN=$name -keyout $name.key -out $name.pem; done
        {request} -subj /CN=tsa -keyout tsa.key -out tsa.csr
        openssl x509 -req -in tsa.csr -CA tsa-ca.pem -CAkey tsa-ca.key -extfile tsa.cnf -extensions certificate >tsa.pem
    """)
    with HTTPServer(("127.0.0.1", 0), Authority) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()


@pytest.mark.parametrize("algorithm", ["ed25519", "EC -pkeyopt ec_paramgen_curve:P-256", "RSA"])
def test_the_commands_in_the_pack_verify_it(
    algorithm: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With each type of key, encrypted. They fail for a changed file, also when its digest is listed anew."""
    shell(f"openssl genpkey -algorithm {algorithm} -aes256 -pass pass:sesame -out evidence.key")
    assert "K8SHA_KEY_PASSPHRASE" in k8sha(PACK, 2)
    monkeypatch.setenv("K8SHA_KEY_PASSPHRASE", "sesame")
    fingerprint = json.loads(k8sha(f"{PACK} --json"))["key"]
    shell("tar xzf evidence.tar.gz")
    assert fingerprint in shell(instructions()).stdout
    k8sha("verify evidence --key evidence/public-key.pem")
    shell("echo >> evidence/report.html")
    assert "report.html: FAILED" in shell(instructions(), check=False).stdout
    shell("cd evidence; sha256sum report.html > SHA256SUMS")
    assert shell(instructions(), check=False).code


def test_openssl_verifies_the_envelope() -> None:
    """The signature is over DSSE's pre-authentication encoding of an in-toto Statement."""
    k8sha(PACK)
    envelope = json.loads(shell("tar xzOf evidence.tar.gz evidence/statement.dsse.json").stdout)
    payload = b64decode(envelope["payload"])
    Path("pae").write_bytes(
        b"DSSEv1 28 application/vnd.in-toto+json %d %b" % (len(payload), payload)
    )
    Path("sig").write_bytes(b64decode(envelope["signatures"][0]["sig"]))
    shell("openssl pkeyutl -verify -pubin -inkey evidence.pub -rawin -sigfile sig -in pae")
    statement = json.loads(payload)
    assert statement["_type"] == "https://in-toto.io/Statement/v1"
    assert statement["predicate"]["records"] == [
        {"name": "record.jsonl", "head": ANCHOR[0], "length": ANCHOR[1]}
    ]


def test_a_time_stamp_outlives_the_authoritys_certificate(tsa: str) -> None:
    """The commands of the pack still verify it after the certificate has expired, and fail for another authority."""
    certificate = x509.load_pem_x509_certificate(Path("tsa.pem").read_bytes())
    key = serialization.load_pem_private_key(Path("tsa-ca.key").read_bytes(), None)
    expiry = clock.wall() + timedelta(seconds=6)
    builder = x509.CertificateBuilder(
        certificate.issuer, certificate.subject, certificate.public_key(), 2
    )
    builder = builder.not_valid_before(certificate.not_valid_before_utc).not_valid_after(expiry)
    short = builder.add_extension(
        x509.ExtendedKeyUsage([x509.ExtendedKeyUsageOID.TIME_STAMPING]), critical=True
    )
    Path("tsa.pem").write_bytes(
        short.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
    )
    k8sha(f"{PACK} --tsa {tsa}")
    shell("tar xzf evidence.tar.gz")
    eventually(
        lambda: shell("openssl x509 -in tsa.pem -checkend 0", check=False).code,
        what="expiry",
        timeout=10,
        interval=0.5,
    )
    assert shell(instructions().replace(' -attime "$at"', ""), check=False).code
    assert "Verification: OK" in shell(instructions()).stdout
    assert shell(instructions().replace("tsa-ca.pem", "other-ca.pem"), check=False).code


def test_the_pack_of_a_period_gets_a_time_stamp(tsa: str) -> None:
    first_line = json.loads(RECORD.read_text().splitlines()[0])
    year = first_line["time"][:4]

    k8sha(f"{PACK} --period {year} --tsa {tsa}")
    shell("tar xzf evidence.tar.gz")

    assert "Verification: OK" in shell(instructions()).stdout
    k8sha(f"{VERIFY} --tsa-ca tsa-ca.pem")
    k8sha(f"{VERIFY} --tsa-ca other-ca.pem", 1)


@pytest.mark.parametrize("order", ["ascending", "descending"])
def test_certificates_in_any_order(tsa: str, order: str) -> None:
    """Both orders of the authority's chain are accepted, and the pack has the response as it was sent."""
    Path("tsa.cnf").write_text(
        AUTHORITY.replace("serial = serial", "serial = serial\ncerts = tsa-ca.pem")
    )
    k8sha(f"{PACK} --tsa {tsa}{order}")
    shell("tar xzf evidence.tar.gz")
    assert Path("evidence/SHA256SUMS.sig.tsr").read_bytes() == Path("reply").read_bytes()
    assert "the signature existed at" in k8sha(f"{VERIFY} --tsa-ca tsa-ca.pem")
    assert "Verification: OK" in shell(instructions()).stdout


def test_time_stamps(tsa: str) -> None:
    """The manual's commands verify one. Another authority's, another pack's and a removed one do not verify."""
    k8sha(f"{PACK} --tsa {tsa}")
    manual = (Path(__file__).parents[3] / "docs" / "audit-evidence.md").read_text("utf-8")
    assert "Verification: OK" in shell(re.findall(r"tar xzf[^`]*", manual)[0]).stdout
    assert "Time stamp:" in shell(instructions()).stdout
    assert "the signature existed at" in k8sha(f"{VERIFY} --tsa-ca tsa-ca.pem")
    assert "was not checked" in k8sha(VERIFY)
    assert "time stamp does not verify" in k8sha(f"{VERIFY} --tsa-ca other-ca.pem", 1)
    second = f"{PACK} -o second.tar.gz --tsa {tsa}"
    assert "for another request" in k8sha(f"{second}replay", 3)
    assert "returned no time stamp" in k8sha(f"{second}page", 3)
    k8sha(second)
    stamp = Path("reply").replace("evidence/SHA256SUMS.sig.tsr")
    assert "time stamp does not verify" in k8sha(f"{VERIFY} --tsa-ca tsa-ca.pem", 1)
    stamp.unlink()
    assert "is missing" in k8sha(VERIFY, 1)
    Path("tsa.cnf").write_text(AUTHORITY.replace("digests = sha256", "digests = sha512"))
    assert "refused" in k8sha(f"{PACK} -o third.tar.gz --tsa {tsa}", 3)


def test_compliance_trestle_imports_and_validates_the_oscal() -> None:
    """Of a real drill with withheld names, a failed drill, a killed one, and an ordinary run."""
    pytest.importorskip(
        "trestle", reason="compliance-trestle is not installed: it has no wheels for Python 3.15"
    )
    write_drill(Path("failed"), rto=(70, 71))
    write_drill(Path("killed"), status="crashed")
    report_sample.write(Path("run/record.jsonl"))
    commands = ["init"]
    for name in ("drill", "failed", "killed", "run"):
        k8sha(
            f"evidence pack {name} --key evidence.key --no-pdf -o {name}.tar.gz {'--withhold' * (name == 'drill')}"
        )
        shell(f"tar xzf {name}.tar.gz")
        commands += [
            f"import -f ../{name}/assessment-{kind}.json -o {name}" for kind in ("plan", "results")
        ]
    # One process for all commands: trestle takes seconds to start.
    script = "import sys, trestle.cli\nsys.exit(any(trestle.cli.Trestle().run(c.split()) for c in sys.argv[1:]))"
    Path("workspace").mkdir()
    completed = processes.run(
        [executable, "-c", script, *commands, "validate -a"], cwd=Path("workspace"), timeout=400
    )
    assert len(list(Path("workspace").glob("assessment-*/*/*.json"))) == 8
    assert len(re.findall(r"\bVALID", completed.stdout)) >= 8


def test_a_change_of_each_byte_and_each_cut_is_found() -> None:
    """A bit of each byte of a real record is flipped, and the record is cut before each byte."""
    for index, line in enumerate(LINES):
        before, following = LINES[:index], LINES[index + 1 : index + 3]
        for at, byte in enumerate(line):
            changed = line[:at] + bytes([byte ^ 1 << at % 8]) + line[at + 1 :]
            assert problems([*before, changed, *following])[0].startswith(f"line {index + 1}: ")
            assert "its end was cut off" in problems([*before, line[:at]], *ANCHOR)[1]
