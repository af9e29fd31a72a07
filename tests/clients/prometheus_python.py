"""Parses the metrics of a master with the parsers of Prometheus, including the strict one for OpenMetrics, and compares them with
docs/reference/metrics.md.

    python tests/clients/prometheus_python.py http://127.0.0.1:7070 [TOKEN_FILE]

The token needs the role `viewer`. It is sent as a bearer token, as Prometheus does with its `credentials_file`."""

import pathlib
import re
import sys
import urllib.error
import urllib.request

from prometheus_client.openmetrics.parser import text_string_to_metric_families as read_openmetrics
from prometheus_client.parser import text_string_to_metric_families as read_prometheus

API = sys.argv[1]
LOGIN = {"Authorization": f"Bearer {pathlib.Path(sys.argv[2]).read_text().strip()}"} if len(sys.argv) > 2 else {}
DOCUMENT = pathlib.Path(__file__).parents[2] / "docs/reference/metrics.md"
ROW = re.compile(r"^\| `(?P<name>[a-z0-9_]+)` \| (?P<kind>\w+) \| (?P<labels>.*?) \| (?P<help>.*) \|$", re.M)


def page(accept, login=LOGIN):
    request = urllib.request.Request(f"{API}/metrics", headers={"Accept": accept, **login})
    with urllib.request.urlopen(request, timeout=20) as response:
        return response.headers["Content-Type"], response.read().decode()


def described(families):
    """Family -> type, help text and labels of its series, according to the parser."""
    return {
        family.name: (family.type, family.documentation, {label for sample in family.samples for label in sample.labels} - {"le"})
        for family in families
    }


if LOGIN:
    try:
        page("*/*", login={})
        raise AssertionError("the metrics are available without a token")
    except urllib.error.HTTPError as error:
        assert error.code == 401, error

expected = {}
for row in ROW.finditer(DOCUMENT.read_text()):
    if not row["name"].startswith(("drover_agent_", "drover_edge_")):
        name = row["name"].removesuffix("_total") if row["kind"] == "counter" else row["name"]
        expected[name] = (row["kind"], row["help"], set(re.findall(r"`(\w+)`", row["labels"])))
assert len(expected) > 50, len(expected)

for accept, kind, read in [
    ("*/*", "text/plain; version=0.0.4", read_prometheus),
    ("application/openmetrics-text; version=1.0.0", "application/openmetrics-text; version=1.0.0", read_openmetrics),
]:
    content_type, text = page(accept)
    assert content_type.startswith(kind), content_type
    seen = described(read(text))
    assert set(seen) == set(expected), (set(seen) ^ set(expected))
    for name, (what, about, labels) in expected.items():
        assert seen[name][:2] == (what, about), (name, seen[name], what, about)
        # A family without series has no labels.
        assert seen[name][2] in (labels, set()), (name, seen[name], labels)
    print(f"ok: {len(seen)} families as {kind}")
