"""What users type and save is understood, or refused by name."""

import codecs
import ssl
import subprocess

import pytest

from reparto import TLS, Backoff, Callback, Client, Fail, Retry, Services, Worker, testing
from reparto._transport.endpoint import Endpoint


@pytest.mark.parametrize(
    "typed, target, tls",
    [
        (":9090", "localhost:9090", False),
        (" HTTP://host:9090/", "host:9090", False),
        ("http://[::1]:1", "[::1]:1", False),
        ("https://host", "host:443", True),
        ("grpcs://host", "host:9090", True),
        ("dns:///host:1", "dns:///host:1", False),
    ],
)
def test_address_forms(typed, target, tls):
    endpoint = Endpoint(typed)
    assert (endpoint.address, bool(endpoint.tls)) == (target, tls)


async def test_url_and_bare_port_reach_the_balancer(balancer):
    for address in f"http://{balancer.address}", ":" + balancer.address.partition(":")[2]:
        async with Client(address) as client:
            assert await client.enqueue("f", id="a") == "a"


@pytest.mark.parametrize(
    "mistake, message",
    [
        (lambda: Client(tokenfile="a"), "did you mean 'token_file'"),
        (lambda: Client.sync(TLS=True), "did you mean 'tls'"),
        (lambda: Client().submit("f", retuns=int), "did you mean 'returns'"),
        (lambda: Client().enqueue("f", dealy=1), "did you mean 'delay'"),
        (lambda: Client().run("f", retuns=int), "did you mean 'returns'"),
        (lambda: Client().wait("a", timout=1), "did you mean 'timeout'"),
        (lambda: Client().get(ids="a"), "did you mean 'id'"),
        (lambda: Client.sync().wait("a", timout=1), "did you mean 'timeout'"),
        (lambda: Worker(slot=1), "did you mean 'slots'"),
        (lambda: Worker().task("f", thread=1), "did you mean 'threads'"),
        (lambda: Services(Worker(), interceptor=[]), "did you mean 'interceptors'"),
        (lambda: TLS(cafile="a"), "did you mean 'ca_file'"),
        (lambda: Backoff(max=1), "did you mean 'maximum'"),
        (lambda: Callback("f", meta={}), "did you mean 'metadata'"),
        (lambda: Retry(afer=1), "did you mean 'after'"),
        (lambda: Fail(reasons=""), "did you mean 'reason'"),
        (lambda: testing.acall(print, attempts=2), "did you mean 'attempt'"),
        (lambda: testing.balancer(bin="a"), "did you mean 'binary'"),
        (lambda: Client(tls={}), "give True or TLS"),
        (lambda: Client().enqueue("f", backoff={"initial": 1}), "give Backoff"),
        (lambda: Client("http://host:1", tls=True), "write https://"),
        (lambda: Client("http://user:secret@host:1"), r"//\.\.\.@host"),
        (lambda: Client(**{"x" * 10**6: 1}), "the options are"),
        (lambda: Client("http://a/" + "x" * 10**6), "invalid address"),
        (lambda: Worker(id="x" * 10**6), "invalid id"),
        (lambda: Worker(slots=10**6000), "invalid slots"),
        (lambda: Worker().task("x" * 10**6), "invalid function"),
        (lambda: Client().enqueue("f", delay="x" * 10**6), "invalid delay"),
        (lambda: Client().enqueue("f", metadata={"x" * 10**6: 1}), "invalid metadata"),
        (lambda: Client().submit(b"x" * 10**6), "invalid function"),
    ],
)
async def test_mistake_is_named_briefly(mistake, message):
    with pytest.raises((TypeError, ValueError), match=message) as raised:
        await mistake()
    assert len(str(raised.value)) < 500


def save(path, text, encoding):
    mark = codecs.BOM_UTF16_BE if encoding == "utf-16-be" else b""
    path.write_bytes(mark + text.replace("\n", "\r\n").encode(encoding))
    return path


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    """The files of a certificate for 127.0.0.1 that signs itself, and of its key."""
    directory = tmp_path_factory.mktemp("tls")
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test"
    command += " -addext subjectAltName=IP:127.0.0.1 -out cert -keyout key"
    subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)
    return directory / "cert", directory / "key"


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-be"])
async def test_files_as_windows_saves_them(tmp_path, pair, encoding):
    cert, key = (save(tmp_path / path.name, path.read_text(), encoding) for path in pair)
    token = save(tmp_path / "token", "secret\n", encoding)
    flags = f"--tls-cert={pair[0]}", f"--tls-key={pair[1]}"
    with testing.balancer(*flags) as balancer:
        async with Client(balancer.address, tls=TLS(cert, cert, key), token_file=token) as client:
            assert await client.enqueue("f", id="a") == "a"
            assert client._endpoint.headers() == [("authorization", "Bearer secret")]
            trusted = client._connect()._blobs._tls.get_ca_certs(binary_form=True)
    assert ssl.PEM_cert_to_DER_cert(pair[0].read_text()) in trusted


def test_files_that_are_being_replaced_keep_their_last_contents(tmp_path, pair, caplog):
    (token := tmp_path / "token").write_text("old")
    (bundle := tmp_path / "ca").write_text(whole := pair[0].read_text())
    endpoint = Endpoint("host:1", tls=TLS(bundle), token_file=token)
    before = endpoint.headers(), endpoint.certificates()
    bundle.write_text(whole + whole[:100])
    for spoil in lambda: token.write_text(""), token.unlink:
        spoil()
        assert (endpoint.headers(), endpoint.certificates()) == before
    assert len(caplog.records) == 2
    token.write_text("new")
    assert endpoint.headers() == [("authorization", "Bearer new")]
