"""Compares the golden files of the operator API with the definitions of Mesos, using Google's library for protobuf.

`./check` does not run this, because it needs the source of Mesos. Run it when one of these files has changed:

    pip install grpcio-tools
    python tests/clients/mesos_definitions.py SOURCE_OF_MESOS
"""

import json
import pathlib
import subprocess
import sys
import tempfile

from google.protobuf import json_format

GOLDEN = pathlib.Path(__file__).parents[2] / "daemon/api/golden"


def compare(kind, name):
    """Each message must have its required fields, and the same content in both encodings."""
    lines = (GOLDEN / f"mesos-operator-{name}.txt").read_text().splitlines()
    assert lines, f"there are no {name}"
    for text, digits in zip(lines[::2], lines[1::2], strict=True):
        fields = json.loads(text)
        # Mesos writes a duration as a message, Google as a text.
        if duration := fields.get("drain_agent", {}).get("max_grace_period"):
            fields["drain_agent"]["max_grace_period"] = f"{duration['seconds']}.{duration['nanos']:09}s"
        expected, message = json_format.ParseDict(fields, kind()), kind.FromString(bytes.fromhex(digits))
        assert message.IsInitialized(), (text, message.FindInitializationErrors())
        assert message == expected, f"JSON:\n{expected}\nprotobuf:\n{message}"
    print(f"{len(lines) // 2} {name} are the same in both encodings")


def main(source):
    include = pathlib.Path(source) / "include"
    with tempfile.TemporaryDirectory() as modules:
        definitions = (include / "mesos/v1").rglob("*.proto")
        subprocess.run([sys.executable, "-m", "grpc_tools.protoc", f"-I{include}", f"--python_out={modules}", *definitions], check=True)
        sys.path.insert(0, modules)
        from mesos.v1.master.master_pb2 import Call, Event, Response
    compare(Call, "calls")
    compare(Response, "responses")
    compare(Event, "events")


if __name__ == "__main__":
    main(*sys.argv[1:])
