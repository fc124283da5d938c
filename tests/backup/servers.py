"""Servers on loopback: MinIO, an HTTP proxy, and a small S3 server that fails on request."""
import contextlib
import hashlib
import hmac
import http.client
import http.server
import os
import secrets
import socket
import ssl
import subprocess
import threading
import time
import unittest
from urllib.parse import parse_qs, urlsplit

from tests.integration.own_authority import make_authority
from tools.cluster import free_port

MINIO = os.path.join(os.environ.get("STORPOOL_WHEELS", "/var/tmp/storpool-wheels"),
                     "minio/bin/minio")
KEY_ID = "id" + secrets.token_hex(8)
SECRET = secrets.token_hex(8) + "/+" + secrets.token_hex(8)
CREDENTIALS = {"AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET}


class Minio:
    """with Minio(folder) as minio: it has the bucket "backups". With `tls`, its CA is `ca_file`."""

    def __init__(self, folder, tls=False):
        self.folder, self.address = folder, f"127.0.0.1:{free_port()}"
        self.url = f"http{'s' * tls}://{self.address}/backups"
        self.connection = http.client.HTTPConnection(self.address, timeout=30)
        if not tls:
            return
        certificates = f"{folder}/.minio/certs"
        os.makedirs(os.path.dirname(certificates))
        make_authority(certificates)
        os.rename(f"{certificates}/server-cert.pem", f"{certificates}/public.crt")
        os.rename(f"{certificates}/server-key.pem", f"{certificates}/private.key")
        self.ca_file = f"{certificates}/ca-cert.pem"
        self.connection = http.client.HTTPSConnection(
            self.address, timeout=30, context=ssl.create_default_context(cafile=self.ca_file))

    def __enter__(self):
        if not os.path.exists(MINIO):
            raise unittest.SkipTest("MinIO is missing: install micromamba, and run tools/wheels.sh")
        os.makedirs(f"{self.folder}/data")
        self.process = subprocess.Popen(
            [MINIO, "server", "--quiet", "--address", self.address, f"{self.folder}/data"],
            env={"HOME": self.folder, "MINIO_ROOT_USER": KEY_ID, "MINIO_ROOT_PASSWORD": SECRET,
                 "MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_CALLHOME_ENABLE": "off",
                 "MINIO_DOMAIN": "localhost"})
        for _ in range(600):
            try:
                if self.put("/backups") == 200:
                    return self
            except OSError:
                self.connection.close()
            time.sleep(0.1)
        self.__exit__()
        raise TimeoutError("MinIO does not start")

    def __exit__(self, *error):
        self.connection.close()
        self.process.kill()
        self.process.wait()

    def put(self, path, body=b""):
        """Returns the HTTP status."""
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        headers = {"host": self.address, "x-amz-content-sha256": hashlib.sha256(body).hexdigest(),
                   "x-amz-date": now}
        request = "\n".join(["PUT", path, "", *map(":".join, headers.items()), "",
                             ";".join(headers), headers["x-amz-content-sha256"]])
        scope = f"{now[:8]}/us-east-1/s3/aws4_request"
        text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
        key = f"AWS4{SECRET}".encode()
        for part in (*scope.split("/"), text):
            key = hmac.digest(key, part.encode(), "sha256")
        headers["authorization"] = (f"AWS4-HMAC-SHA256 Credential={KEY_ID}/{scope}, SignedHeaders="
                                    f"{';'.join(headers)}, Signature={key.hex()}")
        self.connection.request("PUT", path, body, headers)
        with self.connection.getresponse() as response:
            response.read()
            return response.status


@contextlib.contextmanager
def proxy(folder, password):
    """Tinyproxy, for the user "backup". Gives its address."""
    port = free_port()
    with open(f"{folder}/proxy.conf", "w", encoding="ascii") as file:
        file.write(f"Listen 127.0.0.1\nPort {port}\nBasicAuth backup {password}\nLogLevel Error\n")
    with subprocess.Popen(["tinyproxy", "-d", "-c", file.name]) as process:
        try:
            for _ in range(600):
                with socket.socket() as probe:
                    if probe.connect_ex(("127.0.0.1", port)) == 0:
                        break
                time.sleep(0.1)
            yield f"127.0.0.1:{port}"
        finally:
            process.kill()


class FaultyHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *arguments):
        pass

    def listing(self, query):
        """Two objects a page."""
        after = query.get("continuation-token", ["&+="])[0].removeprefix("&+=")
        keys = sorted(key for key in list(self.server.objects)
                      if key.startswith(query["prefix"][0]) and key > after)
        token = (f"<NextContinuationToken>&amp;+={keys[1]}</NextContinuationToken>"
                 if len(keys) > 2 else "")
        contents = "".join(f"<Contents><Key>{key}</Key><Size>{len(self.server.objects[key])}</Size>"
                           "</Contents>" for key in keys[:2])
        return (f"<ListBucketResult>{token}<IsTruncated>{str(bool(token)).lower()}</IsTruncated>"
                f"{contents}</ListBucketResult>").encode()

    def perform(self, key, query, body):
        if self.command == "PUT":
            self.server.objects[key] = body
        elif self.command == "DELETE":
            self.server.objects.pop(key, None)
        elif not key:
            return 200, self.listing(query)
        elif key in self.server.objects:
            return 200, self.server.objects[key]
        else:
            return 404, b"<Error><Code>NoSuchKey</Code></Error>"
        return 200, b""

    def serve(self):
        url = urlsplit(self.path)
        self.server.headers = self.headers
        key = url.path.removeprefix(self.server.root).lstrip("/")
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        fault = self.server.fault(self.command) or self.server.broken.get(key)
        status, answer = (fault if isinstance(fault, tuple)
                          else self.perform(key, parse_qs(url.query), body))
        self.close_connection = fault == "cut"
        if fault == "cut" and not answer:
            return
        self.send_response(status)
        if status == 307:
            self.send_header("location", answer.decode() + self.path)
        self.send_header("content-length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer[:len(answer) // 2] if fault == "cut" else answer)

    do_GET = do_PUT = do_DELETE = serve


class FaultyS3(http.server.ThreadingHTTPServer):
    """fault(method) gives None, "cut" to close the connection in mid-answer, or the
    (status, body) to answer with instead; `broken` has these by key. The body of a 307 is where it
    leads. `root` is the path of the bucket, and `headers` are those of the last request."""

    def __init__(self, root="/backups"):
        super().__init__(("127.0.0.1", 0), FaultyHandler)
        self.objects, self.broken, self.fault = {}, {}, lambda _: None
        self.root, self.headers, self.address = root, None, f"127.0.0.1:{self.server_port}"
        self.url = f"http://{self.address}{root}"
        threading.Thread(target=self.serve_forever, daemon=True).start()
