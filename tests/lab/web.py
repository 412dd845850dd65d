"""HTTP requests that ignore proxy settings."""

import base64
import contextlib
import json
import subprocess
import urllib.error
import urllib.request
from typing import Any

from .database import PASSWORD, USER
from .processes import eventually

OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def authorization(user: str = USER, password: str = PASSWORD) -> str:
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def request(method: str, url: str, body: object = None, authorization: str = "") -> Any:
    """Sends JSON, and returns the response as JSON or text. The request must succeed."""
    headers = {"Content-Type": "application/json"} | ({"Authorization": authorization} if authorization else {})
    data = None if body is None else json.dumps(body).encode()
    try:
        with OPENER.open(urllib.request.Request(url, data, headers, method=method), timeout=120) as response:
            content = response.read()
            return json.loads(content) if content and response.headers.get_content_subtype() == "json" else content.decode()
    except urllib.error.HTTPError as error:
        raise AssertionError(f"{method} {url}: {error.code} {error.read().decode()[:500]}") from None


def responds(url: str, seconds: float = 10) -> bool:
    with contextlib.suppress(OSError), OPENER.open(url, timeout=seconds):
        return True
    return False


def wait_for_http(url: str, process: subprocess.Popen[Any]) -> None:
    def is_ready() -> bool:
        assert process.poll() is None, f"{process.args!r} has exited"
        return responds(url, 120)

    eventually(url, is_ready, 900)
