"""A worker whose handler looks at the error of a library, waits, and looks at it again."""

import contextlib
import http.server
import inspect
import logging
import os
import socket
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import django
import grpc
import httpx
import psycopg
import requests
from django.core.exceptions import ValidationError
from django.db import connection, models
from sentry_sdk.utils import event_from_exception

from reparto import Context, Fail, Worker

os.environ |= {"DJANGO_SETTINGS_MODULE": "settings", "no_proxy": "*"}
django.setup()

SECRET = {"authorization": "hush"}
DUPLICATE = "CREATE TEMP TABLE t (n int CONSTRAINT once UNIQUE); INSERT INTO t VALUES (1), (1)"


class Order(models.Model):
    class Meta:
        app_label = "shop"


class Declining(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(402)
        self.send_header("Set-Cookie", "session=hush")
        self.end_headers()
        self.wfile.write(b'{"code": "declined"}')


class Aborting(grpc.GenericRpcHandler):
    def service(self, details):
        def abort(request, context):
            context.set_trailing_metadata(list(SECRET.items()))
            context.abort(grpc.StatusCode.NOT_FOUND, "no such card")

        return grpc.unary_unary_rpc_method_handler(abort)


web = http.server.HTTPServer(("127.0.0.1", 0), Declining)
threading.Thread(target=web.serve_forever, daemon=True).start()
URL = f"http://127.0.0.1:{web.server_port}/pay"
(deaf := socket.socket()).bind(("127.0.0.1", 0))
CLOSED = f"http://127.0.0.1:{deaf.getsockname()[1]}/"
server = grpc.server(ThreadPoolExecutor(1), [Aborting()])
channel = grpc.insecure_channel(f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}")
server.start()


def insert_twice():
    with psycopg.connect(os.environ["DATABASE_URL"].replace("+psycopg", "")) as db:
        db.execute(DUPLICATE)


def validate():
    raise ValidationError({"password": ValidationError("%(n)s is short", "short", {"n": 7})})


def of_response(error):
    response = error.response
    content = response.status_code, response.json(), response.text
    return content, bool(response), str(response.url), error.request.method, str(error.request.url)


#: What fails, and what handlers read from its error.
CASES = {
    "urllib": (
        lambda: urllib.request.urlopen(urllib.request.Request(URL, b"hush", SECRET)),
        lambda e: (e.code, e.status, e.reason, e.url),
    ),
    "urllib-refused": (lambda: urllib.request.urlopen(CLOSED), lambda e: e.reason.errno),
    "requests": (
        lambda: requests.post(URL, "hush", headers=SECRET).raise_for_status(),
        lambda e: (of_response(e), e.response.ok, isinstance(e.response, requests.Response)),
    ),
    "requests-refused": (lambda: requests.get(CLOSED), lambda e: (e.response, e.request.url)),
    "httpx": (
        lambda: httpx.post(URL, content="hush", headers=SECRET).raise_for_status(),
        lambda e: (of_response(e), e.response.is_client_error),
    ),
    "httpx-refused": (lambda: httpx.get(CLOSED), lambda e: str(e.request.url)),
    "grpc": (lambda: channel.unary_unary("/a/b")(b"hush"), lambda e: (e.code(), e.details())),
    "psycopg": (insert_twice, lambda e: (e.sqlstate, e.diag.constraint_name)),
    "django-integrity": (
        lambda: connection.cursor().execute(DUPLICATE),
        lambda e: (type(e.__cause__), e.__cause__.diag.constraint_name),
    ),
    "django-missing": (lambda: Order.objects.none().get(), lambda e: e.args),
    "django-invalid": (validate, lambda e: (e.message_dict, e.error_dict["password"][0].code)),
    # No copy has these.
    "urllib-body": (lambda: urllib.request.urlopen(URL, b"x"), lambda e: e.read()),
    "httpx-headers": (
        lambda: httpx.post(URL, content="x").raise_for_status(),
        lambda e: "Set-Cookie" in e.response.headers,
    ),
}

worker = Worker()


@worker.task("look")
def look(ctx: Context, detailed: bool) -> None:
    fail, read = CASES[ctx.task_id]

    def charge():
        with open("calls", "a") as file:
            print(ctx.task_id, file=file)
        fail()

    try:
        ctx.step("charge", charge)
    except Exception as error:
        seen = type(error).__qualname__
        if detailed:
            logging.exception("%r", error)
            event_from_exception(error)
            with contextlib.suppress(Exception):  # some originals refuse it too
                inspect.getmembers(error)
            seen += repr(read(error))
        ctx.checkpoint("status", "declined")
        first = ctx.step("release", lambda: seen)
        ctx.receive("go", "go")
        assert b"hush" not in b"".join(ctx._assignment.journal) or not detailed
        assert seen == first, f"{seen} is not {first}"
        if detailed:
            raise Fail("declined", reason="DECLINED") from error


worker.run()
