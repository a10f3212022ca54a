"""Times pages of the dashboard."""

import sys
import time
import urllib.parse
import urllib.request


def log_in(address: str, form: dict[str, str]) -> urllib.request.OpenerDirector:
    browser = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor())
    browser.open(f"{address}/login", urllib.parse.urlencode(form).encode()).close()
    return browser


def milliseconds(browser: urllib.request.OpenerDirector, url: str, shows: str) -> float:
    began = time.perf_counter()
    with browser.open(url) as page:
        if shows not in page.read().decode():
            sys.exit(f"{url} does not show '{shows}'")
    return (time.perf_counter() - began) * 1000
