"""`python3 -m tests.fields` writes the tables of docs/reference/fields.md.

Their source is `daemon/api/src/schema.rs`, with the tables that it names. This reads the schemas from `openapi.json`, which a golden test keeps current, so it needs no build.
A table stands between `<!-- fields: NAME -->` and `<!-- end -->`. NAME is `both`, `app`, `job`, or a path such as `app.rollout`."""

import json
import re
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
PAGE = ROOT / "docs/reference/fields.md"
TABLE = re.compile(r"(<!-- fields: (\S+) -->\n).*?(<!-- end -->)", re.DOTALL)
# The sentence of a description that goes into the column of defaults.
DEFAULT = re.compile(r" ?Default: (.*?)\.(?= [A-Z]|$)")

Schema = dict[str, Any]


def fields(schema: Schema) -> dict[str, Schema]:
    """The fields of an object, of the items of a list, or of the last alternative, without those that have no effect."""
    schema = schema.get("anyOf", [schema])[-1]
    schema = schema.get("items", schema)
    required = schema.get("required", [])
    return {name: {**field, "is_required": name in required} for name, field in schema["properties"].items() if not field.get("deprecated")}


def select(path: str, schemas: dict[str, Schema]) -> dict[str, Schema]:
    app, job = fields(schemas["AppDefinition"]), fields(schemas["JobDefinition"])
    both = {name: field for name, field in app.items() if field == job.get(name)}
    first, *below = path.split(".")
    selected = both if first == "both" else {name: field for name, field in {"app": app, "job": job}[first].items() if name not in both}
    for name in below:
        selected = fields(selected[name])
    return selected


def row(name: str, field: Schema) -> str:
    # Descriptions are plain text.
    description = re.sub(r"[\\|*<$]", r"\\\g<0>", field["description"])
    default = DEFAULT.search(description)
    sentences = [DEFAULT.sub("", description).strip()]
    if "enum" in field:
        *values, last = (f"`{value}`" for value in field["enum"])
        sentences.append(f"The value is {', '.join(values)} or {last}.")
    if field["is_required"]:
        sentences.insert(0, "**Required.**")
    return f"| `{name}` | {' '.join(filter(None, sentences))} | {default[1] if default else ''} |\n"


def with_current_tables(page: str) -> str:
    schemas = json.loads((ROOT / "daemon/api/openapi.json").read_text())["components"]["schemas"]

    def table(found: re.Match[str]) -> str:
        rows = "".join(row(name, field) for name, field in sorted(select(found[2], schemas).items()))
        return f"{found[1]}| Field | Meaning | Default |\n|---|---|---|\n{rows}{found[3]}"

    return TABLE.sub(table, page)


if __name__ == "__main__":
    PAGE.write_text(with_current_tables(PAGE.read_text()))
