"""This mock of Docker's API on a Unix socket stores names and labels, and removes objects on request."""

import json
import os
import socketserver
import sys
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler
from urllib.parse import parse_qs, urlsplit

OURS = {"app.kubernetes.io/part-of": "cascade-lab"}
VERSION = {
    "Version": "28.0.1",
    "ApiVersion": "1.45",
    "MinAPIVersion": "1.24",
    "Os": "linux",
    "Arch": "amd64",
}
DOCKER = {"Components": [{"Name": "Engine", "Version": "28.0.1"}]}
PODMAN = {"Components": [{"Name": "Podman Engine", "Version": "5.4.2"}]}
INFO = {
    "Name": os.uname().nodename,
    "OperatingSystem": "Debian GNU/Linux 12 (bookworm)",
    "ServerVersion": "28.0.1",
    "CgroupVersion": "2",
    "DefaultRuntime": "runc",
    "DockerRootDir": "/var/lib/docker",
    "SecurityOptions": ["name=seccomp,profile=builtin", "name=cgroupns"],
}


class MockEngine:
    """A MockEngine holds `info`, `version`, and its containers, networks and volumes in the format of the API's lists."""

    def __init__(self, info=(), version=DOCKER):
        self.info = {**INFO, **dict(info)}
        self.version = {**VERSION, **version}
        self.refusal = ""  # The registry answers with this error.
        self.registry_delay_s = 0.0
        self.has = {"containers": [], "networks": [], "volumes": []}

    def add(self, kind, name, labels=(), **more):
        """Add an object, and return its name."""
        named = (
            {"Names": [f"/{name}"], "State": "running", "Image": "some", "ImageID": "some"}
            if kind == "containers"
            else {"Name": name}
        )
        self.has[kind].append({"Id": name, "Labels": dict(labels), **named, **more})
        return name

    def names(self, kind):
        """Return the names of the existing objects."""
        return [each["Id"] for each in self.has[kind]]

    def answer(self, method, path, query):
        """Return the status and object for a request."""
        words = [word for word in path.split("/") if word and not word.startswith("v1.")]
        if words in (["_ping"], ["version"], ["info"]):
            return 200, {"_ping": "OK", "version": self.version, "info": self.info}[words[0]]
        if words[0] == "distribution":
            threading.Event().wait(self.registry_delay_s)
            return (
                (500, {"message": self.refusal})
                if self.refusal
                else (200, {"Descriptor": {}, "Platforms": []})
            )
        kind, listed = words[0], self.has.get(words[0], [])
        if (method == "GET" and kind == words[-1]) or words[1:] == ["json"]:
            found = [
                each for each in listed if _fits(each, json.loads(query.get("filters", ["{}"])[0]))
            ]
            return 200, {"Volumes": found} if kind == "volumes" else found
        if method == "DELETE" and words[1] in self.names(kind):
            self.has[kind] = [each for each in listed if each["Id"] != words[1]]
            return 204, None
        return 404, {"message": f"no such thing: {method} {path}"}


def _fits(thing, filters):
    labels = {f"{name}={text}" for name, text in thing["Labels"].items()} | set(thing["Labels"])
    names = {f"^/{thing['Id']}$", thing["Id"]}
    return labels.issuperset(filters.get("label", ())) and (
        not filters.get("name") or bool(names & set(filters["name"]))
    )


@contextmanager
def served(engine, place):
    """Serve the engine on this socket, and yield the value for DOCKER_HOST."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        wbufsize = -1  # Each answer is one write, because a ping closes the connection without reading all of it.

        def answer(self):
            parts = urlsplit(self.path)
            status, found = engine.answer(self.command, parts.path, parse_qs(parts.query))
            body = (
                b""
                if found is None
                else found.encode()
                if isinstance(found, str)
                else json.dumps(found).encode()
            )
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Api-Version", VERSION["ApiVersion"])
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(b"" if self.command == "HEAD" else body)

        do_GET = do_HEAD = do_POST = do_DELETE = answer  # noqa: N815  the names that http.server looks for

        def address_string(self):
            return "the test"

        def log_message(self, *_):
            pass

    class Server(socketserver.ThreadingMixIn, socketserver.UnixStreamServer):
        daemon_threads = True
        block_on_close = False

        def handle_error(self, request, client_address):
            """Ignore a client that closes the connection before it has the answer."""
            if not isinstance(sys.exception(), ConnectionError):
                super().handle_error(request, client_address)

    server = Server(str(place), Handler)
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    try:
        yield f"unix://{place}"
    finally:
        server.shutdown()
        server.server_close()
