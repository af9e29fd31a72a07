"""Tests the Nix files without nixpkgs: each must parse, and declared apps and jobs must become valid definitions. `nix flake check` evaluates
the NixOS module, which needs nixpkgs. The tests of `Validated` and `Package` need the programs; ./check runs them after it has built them.

tests/test_nix.py --write    updates nix/declared.json after a change of `render.nix` or nix/declared.nix
"""

import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
import tomllib
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
DECLARED = ROOT / "tests/nix/declared.json"
# Path of the client.
DROVER = os.environ.get("DROVER")

SYSTEM = f"/nix/store/{'a' * 32}-system"
VOLUME = {"name": "a", "path": "a"}

# The mistakes that `drover validate` finds in the build: options of an app, a job or a notifier, which has a `command` unless they remove
# it, and a pattern for each error after the option of the whole.
MISTAKES = {
    "apps": [
        ({"command": None}, ": .* Set `script`, `cmd`, `args`, `image` or `nixos`"),
        ({"command": ""}, ": .* Set `script`"),
        ({"id": "Shop/web"}, ".id: must consist of lower-case letters"),
        ({"nixos": {}, "system": SYSTEM}, ".nixos: must not be combined with 'cmd'"),
        ({"command": None, "system": SYSTEM, "image": "db"}, ".system: must not be combined with 'image'"),
        ({"command": None, "system": SYSTEM, "user": "web"}, ".system: must not be combined with 'user'"),
        ({"everyNode": True, "instances": 2}, ".instances: must be left out"),
        ({"files": [{"path": "a", "text": "", "owner": "web"}]}, ".files: a: 'owner' needs 'system'"),
        ({"files": [{"path": "a", "text": "", "secret": "/key"}]}, r".files\[0\]: must have exactly one of"),
        ({"files": [{"path": "a"}]}, r".files\[0\]: must have exactly one of"),
        ({"files": [{"path": "a", "secret": "Shop/key"}]}, r".files\[0\].secret: must consist of"),
        ({"environment": {"KEY": {"secret": "Shop/key"}}}, ".env.KEY.secret: must consist of"),
        ({"serviceConfig": {"MemoryHihg": "1G"}}, ".serviceConfig.MemoryHihg: is not a unit property"),
        ({"serviceConfig": {"MemoryMax": "1G"}}, ".serviceConfig.MemoryMax: use `mem`"),
        ({"serviceConfig": {"ExecStart": "web"}}, ".serviceConfig.ExecStart: .* Use the option `script`"),
        ({"serviceConfig": {"ExecStartPre": "web"}}, ".serviceConfig.ExecStartPre: .* Use the option `preStart`"),
        ({"serviceConfig": {"User": "web"}}, ".serviceConfig.User: use `user`"),
        ({"serviceConfig": {"SetCredential": "db:secret"}}, ".serviceConfig.SetCredential: every local user can read"),
        ({"serviceConfig": {"LoadCredential": "db"}}, ".serviceConfig.LoadCredential: must be NAME:/PATH"),
        ({"serviceConfig": {"Type": "simple"}}, ".serviceConfig.Type: must be one of exec, notify"),
        ({"serviceConfig": {"ProtectHome": "maybe", "PrivateTmp": 2}}, ".serviceConfig.PrivateTmp: must be", ".serviceConfig.ProtectHome: must be"),
        ({"serviceConfig": {"UMask": "0077"}, "unit": {"Nice": "-1"}}, ".unit.Nice: must be"),
        ({"serviceConfig": {"Nice": 1}, "definition": {"unit": {"Nice": "-1"}}}, ".definition.unit.Nice: must be"),
        ({"sidecars": [{"name": "a", "cmd": "a", "serviceConfig": {"Nice": -1}}]}, r".sidecars\[0\].serviceConfig.Nice: must be"),
        ({"credentials": {"db": "secrets/db"}}, ".credentials: must be NAME:/PATH"),
        ({"credentials": {"a:b": "/run/secrets/db"}}, ".credentials: must be NAME:/PATH"),
        ({"credentials": {"a" * 65: "/run/secrets/db"}}, ".credentials: "),
        ({"volumes": [VOLUME, {"name": "b", "path": "b"}], "backup": {"cmd": "dump"}}, ".backup.cmd: prints one archive"),
        ({"volumes": [VOLUME], "backup": {"schedule": "daily"}}, ".backup.schedule: .* write 'OnCalendar=daily'"),
        ({"ports": [{"name": "a"}, {"name": "a"}]}, ".ports: Port names must be unique"),
        ({"after": ["/A"], "dependencies": ["/b", "/C"]}, r".after\[0\]: must consist of", r".dependencies\[1\]: must consist of"),
    ],
    "jobs": [
        ({"command": None}, ": must have 'cmd', 'args' or 'image', or `script`"),
        ({"name": "the nightly"}, ".name: must consist of letters"),
        ({"user": "a b"}, ".user: must be an account's name"),
        ({"command": None, "app": "/git"}, ".app: needs 'service'"),
        ({"command": None, "system": SYSTEM}, ".system: needs 'service'"),
        ({"command": None, "service": "dump"}, ".service: needs 'app' or 'system'"),
        ({"app": "/git", "service": "dump"}, ".app: must not be combined with a command"),
        ({"command": None, "app": "/git", "service": "dump", "system": SYSTEM}, ".app: must not be combined with an image or a system"),
        ({"volumes": [VOLUME | {"of": "/db"}], "backup": {"keep": {"daily": 3}}}, ".backup: needs a volume of its own"),
        ({"ping": {"secret": "Shop/ping"}}, ".ping.secret: must consist of"),
        ({"parents": ["extract"], "schedule": "@daily"}, ".schedule: must not be given for a dependent job"),
        ({"after": ["extract"], "startAt": ["daily"]}, ".startAt: must not be given for a dependent job"),
        ({"startAt": ["02:30", "14:60"]}, r".startAt\[1\]: minute: '60' is not"),
        ({"startAt": ["nightly"]}, ".startAt: 'nightly' is not"),
        ({"startAt": ["@daily"]}, ".startAt: .* `schedule` takes cron lines"),
        ({"startAt": ["30 2 * * 1-5"]}, ".startAt: .* `schedule` takes cron lines", ".startAt: "),
        ({"schedule": "0 25 * * *"}, ".schedule: hour: '25' is not"),
        ({"schedule": "every night"}, ".schedule: 'every night' is none of the three forms"),
        ({"schedule": "R//P1H"}, ".schedule: "),
        ({"schedule": "@daily", "timeZone": "Europe/Nowhere"}, ".timeZone: 'Europe/Nowhere' is not a zone"),
        ({"schedule": ["@daily", "CRON_TZ=Asia/Tokyo 0 3 * * *"]}, ".timeZone: is 'Europe/Berlin', .* The default is time.timeZone"),
    ],
    "notifiers": [
        ({"nodes": True}, ": must have exactly one of `webhook`, `mail` and `job`"),
        ({"webhook": "https://example.org/", "job": "page"}, ": must have exactly one of"),
        ({"job": "page", "format": "slack"}, ".format: needs a `webhook`"),
        ({"webhook": {"secret": "Shop/hook"}}, ".webhook.secret: must consist of"),
        ({"mail": {"server": "mail:25", "from": "a@example.org", "to": [{"secret": "Shop/to"}]}}, r".mail.to\[0\].secret: must consist of"),
    ],
}


def nix(*arguments) -> str:
    # Use neither the store nor the configuration of this machine.
    environment = {**os.environ, "NIX_CONF_DIR": "/dev/null", "NIX_CONFIG": "build-users-group ="}
    command = ["nix-instantiate", "--store", "dummy://", *map(str, arguments)]
    done = subprocess.run(command, env=environment, capture_output=True, text=True)
    if done.returncode:
        raise AssertionError(done.stderr)
    return done.stdout


def evaluated(file: str):
    return json.loads(nix("--eval", "--strict", "--json", ROOT / "tests/nix" / file))


def declared() -> str:
    return json.dumps(evaluated("declared.nix"), indent=2, sort_keys=True) + "\n"


class NixFiles(unittest.TestCase):
    def test_each_parses(self):
        folders = ("nixos-module", "packaging", "tests")
        files = [ROOT / "flake.nix", *(file for folder in folders for file in (ROOT / folder).rglob("*.nix"))]
        self.assertGreater(len(files), 10)
        nix("--parse", *files)

    def test_declarations_become_definitions(self):
        self.assertEqual(declared(), DECLARED.read_text(), "run tests/test_nix.py --write and check the difference")

    def test_an_invalid_declaration_is_reported_with_its_option(self):
        for case in evaluated("faults.nix"):
            with self.subTest(case["expect"]):
                self.assertEqual(len(case["said"]), 1, case["said"])
                self.assertEqual(case["said"][0][: len(case["expect"])], case["expect"])

    def test_every_field_reaches_the_definition_unchanged(self):
        schemas = json.loads((ROOT / "daemon/api/openapi.json").read_text())["components"]["schemas"]
        for kind, schema in {"apps": schemas["AppDefinition"], "jobs": schemas["JobDefinition"]}.items():
            # These become `portDefinitions` and `runAsUser`.
            samples = {field: value for field, value in sample(schema).items() if (kind, field) not in (("apps", "ports"), ("jobs", "user"))}
            self.assertGreater(len(samples), 50)
            definitions = rendered({kind: {field: {field: value} for field, value in samples.items()}})["spec"][kind]
            self.assertEqual({field: definition.get(field) for field, definition in zip(sorted(samples), definitions, strict=True)}, samples)

    def test_two_options_of_one_field_are_joined(self):
        apps = {name: {"command": "true"} for name in ("db", "/shop/cache", "shop/db", "other/queue")}
        apps["shop/web"] = {
            "command": "true", "after": ["cache", "db", "shop/db", "/other/queue"], "dependencies": ["../elsewhere"],
            "credentials": {"key": "/run/key"}, "unit": {"Nice": "5"}, "upgradeStrategy": {"minimumHealthCapacity": 0, "maximumOverCapacity": None},
            "secrets": {"short": {"source": "/shop/key"}}, "environment": {"A": {"secret": "short"}, "B": {"secret": "shop/key"}},
        }  # fmt: skip
        said = rendered({"apps": apps})
        self.assertEqual(said["faults"], [])
        self.assertEqual(said["spec"]["apps"][-1], {
            "id": "/shop/web", "cmd": "true", "dependencies": ["/shop/cache", "/db", "/shop/db", "/other/queue", "../elsewhere"],
            "unit": {"LoadCredential": "key:/run/key", "Nice": "5"}, "upgradeStrategy": {"minimumHealthCapacity": 0},
            "secrets": {"short": {"source": "/shop/key"}}, "env": {"A": {"secret": "short"}, "B": {"secret": "/shop/key"}},
        })  # fmt: skip

    def test_an_image_is_found_and_replaced_wherever_it_is_named(self):
        for kind, task in (
            ("apps", {"image": "db:17"}),
            ("apps", {"container": {"docker": {"image": "db:17"}}}),
            ("apps", {"definition": {"image": "db:17"}}),
            ("apps", {"command": "true", "init": [{"name": "a", "image": "db:17"}], "sidecars": [{"name": "b", "image": ""}]}),
            ("jobs", {"container": {"image": "db:17"}}),
        ):
            with self.subTest(task):
                task = {**task, "environment": {"image": "db:17"}}
                spec = json.dumps(rendered({kind: {"a": task}, "images": {"db:17": "/archive"}})["spec"])
                self.assertEqual((spec.count('"/archive"'), spec.count('"db:17"')), (1, 1), spec)
                for is_enabled in (True, False):
                    self.assertEqual("crun" in settings_of({kind: {"a": {**task, "enable": is_enabled}}})["agent"]["images"], is_enabled)

    def test_an_app_with_a_system_has_a_volume_unless_it_says_otherwise(self):
        system = f"/nix/store/{'a' * 32}-git"
        said = rendered({
            "apps": {"forge": {"id": "shop/git", "system": system}, "web": {"system": system, "volumes": []}},
            "jobs": {
                "dump": {"app": "forge", "service": "dump"},
                "gc": {"app": "git", "group": "/shop", "service": "gc"},
                "report": {"system": system, "service": "report"},
            },
        })  # fmt: skip
        self.assertEqual(said["faults"], [])
        self.assertEqual(said["spec"], {
            "apps": [{"id": "/shop/git", "system": system, "volumes": [{"name": "var", "path": "/var"}]}, {"id": "/web", "system": system, "volumes": []}],
            "jobs": [
                {"name": "dump", "app": "/shop/git", "service": "dump"},
                {"name": "gc", "app": "/shop/git", "group": "/shop", "service": "gc"},
                {"name": "report", "system": system, "service": "report"},
            ],
        })  # fmt: skip

    def test_a_machine_grants_the_systems_that_it_declares(self):
        apps = {"shop/git": {"nixos": {}}, "off": {"nixos": {}, "enable": False}, "web": {"command": "true"}}
        agent = settings_of({"apps": apps})["agent"]
        self.assertEqual((agent["tasks"]["systems"], "crun" in agent["images"]), (["/shop/git"], True))
        agent = settings_of({"agent": {"systems": ["/"]}})["agent"]
        self.assertEqual((agent["tasks"]["systems"], "crun" in agent["images"]), (["/"], True))

    def test_a_timer_becomes_schedules(self):
        every = "R/2001-01-01T00:00:00Z/PT{}S".format
        cases = (
            ({"OnCalendar": ["daily", "", "Mon 03:00", "04:31"], "OnUnitActiveSec": "1h"}, ["OnCalendar=Mon 03:00", "OnCalendar=04:31"]),
            ({"OnBootSec": "5m", "OnUnitActiveSec": "5m"}, [every(300)]),
            ({"OnUnitInactiveSec": "1h 30min10"}, [every(5410)]),
            ({"OnUnitActiveSec": 90}, [every(90)]),
            ({"OnUnitActiveSec": "1month"}, []),
            ({"OnUnitActiveSec": "1.5h"}, []),
            ({"OnBootSec": "5m"}, []),
        )
        timers = nix_value([{"timerConfig": timer} for timer, _ in cases])
        found = json.loads(nix("--eval", "--strict", "--json", "--expr", f"map (import {ROOT}/nixos-module/systems/timers.nix).schedulesOf {timers}"))
        self.assertEqual(found, [schedules for _, schedules in cases])

    def test_the_zone_of_the_machine_is_for_schedules_without_one(self):
        takes = ["0 3 * * mon-fri", "@daily", "OnCalendar=daily", "OnCalendar= Mon", "OnCalendar=Mon..Fri 03:00"]
        others = ["CRON_TZ=Asia/Tokyo 0 3 * * *", "TZ=UTC @daily", "OnCalendar=03:00 Asia/Tokyo", "OnCalendar=daily UTC", "R//PT1H"]
        jobs = rendered({"jobs": {f"j{index}": {"schedule": text} for index, text in enumerate(takes + others)}, "timeZone": "Europe/Berlin"})
        self.assertEqual([job["schedule"] for job in jobs["spec"]["jobs"] if "scheduleTimeZone" in job], takes)

    def test_the_example_of_the_readme_is_that_of_the_template(self):
        (example,) = re.findall(r"^```nix\n(.*?)^```$", (ROOT / "README.md").read_text(), re.MULTILINE | re.DOTALL)
        template = f"import {ROOT}/nixos-module/template/apps.nix {{ pkgs = {{ }}; }}"
        expression = f'map (module: removeAttrs module.services.drover.apps."/git" [ "rollout" ]) [ {{ {example} }} ({template}) ]'
        self.assertEqual(*json.loads(nix("--eval", "--strict", "--json", "--expr", expression)))

    def test_a_modular_service_becomes_a_definition(self):
        cases, store = evaluated("services.nix"), f"/nix/store/{'a' * 32}"
        argv = [f"{store}-tunnel/bin/tunnel", "100% $HOME"]
        file = {"path": "/etc/system-services/web/a.conf", "source": f"{store}-a.conf"}
        for name, more in {
            "plain": {},
            "files": {"files": [{"path": "own", "text": "x"}, file], "env": {"DROVER_CONFIG_DATA": file["source"]}},
            "image": {"files": [file], "image": f"{store}-web.tar.gz"},
            "unit": {
                "args": ["/bin/sh", "-c", 'exec "$@" "--key=${CREDENTIALS_DIRECTORY}/key" "-v"', "sh", *argv],
                "env": {"A": "unit", "B": "app"},
                "unit": {"Type": "notify", "Nice": "5", "LoadCredential": "key:/run/secrets/key"},
            },
        }.items():
            with self.subTest(name):
                self.assertEqual((cases[name]["definition"], cases[name]["faults"]), ({"id": "/web", "args": argv, **more}, []))

    def test_what_a_modular_service_cannot_have_is_reported_by_name(self):
        cases = evaluated("services.nix")
        units = ["services.timer", "sockets", "service.requires"]
        for name, options in {
            "specifier": ["systemd.mainExecStart"],
            "other-command": ["systemd.mainExecStart"],
            "everything-else": ["services.helper", "cmd", *(f"systemd.{option}" for option in units)],
        }.items():
            with self.subTest(name):
                self.assertEqual([fault.split(": ")[0] for fault in cases[name]["faults"]], [f"web.{option}" for option in options])

    def test_a_changed_source_is_a_changed_definition(self):
        def source_of(file):
            render = f'import {ROOT}/nixos-module/apps/render.nix {{ jobs = {{ }}; apps.web.files = [ {{ path = "a"; source = {file}; }} ]; }}'
            return json.loads(nix("--eval", "--strict", "--json", "--expr", f"({render}).spec"))["apps"][0]["files"][0]["source"]

        with tempfile.TemporaryDirectory() as folder:
            file, sources = Path(folder, "shop.ini"), []
            for text in ("one", "two", "one"):
                file.write_text(text)
                sources.append(source_of(file))
        self.assertRegex(sources[0], r"^/nix/store/\w{32}-shop.ini$")
        self.assertEqual([source == sources[0] for source in sources], [True, False, True])

    def test_a_secret_is_set_if_its_file_has_changed_or_the_cluster_lacks_it(self):
        with tempfile.TemporaryDirectory() as folder:
            file, calls, drover, systemctl = (Path(folder, name) for name in ("key", "calls", "drover", "systemctl"))
            # The client and systemd. Without `LISTED` there is no leader, and with `FLAKY` only for the first call. `STALE`
            # is the list of a master that is behind.
            drover.write_text(f"""#!/bin/sh
                [ -z "$FLAKY" ] || [ "$2" = list ] || ! mkdir {folder}/failed 2>/dev/null || exit 69
                if [ "$3" = --stale ] && [ -n "$STALE" ]; then printf '%s\\n' $STALE; exit; fi
                [ -n "$LISTED" ] || exit 69
                [ "$1" != status ] || exit 0
                if [ "$2" = list ]; then printf '%s\\n' $LISTED; else echo "$2 $3 $(cat)" >> {calls}; fi""")
            systemctl.write_text('#!/bin/sh\n[ -n "$FLAKY" ]')
            drover.chmod(0o755)
            systemctl.chmod(0o755)
            command = ["bash", ROOT / "nixos-module/apps/set-secrets.sh", drover, "60", "text", "/shop/key", file, "generated", "/db", "32"]
            both = {"LISTED": "/db /shop/key"}
            for what, content, cluster, code, expected in (
                ("the file is missing", None, both, 1, []),
                ("no leader at the boot", "one", {}, 69, []),
                ("first time", "one", {"LISTED": "/other"}, 0, ["set /shop/key one", "generate /db "]),
                ("unchanged", "one", both, 0, []),
                ("unchanged, without a leader", "one", {}, 0, []),
                ("only a master that is behind lacks them", "one", both | {"STALE": "/other"}, 0, []),
                ("no leader can confirm that", "one", {"STALE": "/other"}, 69, []),
                ("a master without a leader has them", "one", {"STALE": "/db /shop/key"}, 0, []),
                ("the file comes after the boot", None, both, 0, []),
                ("changed, and a switch waits for a leader", "two", both | {"FLAKY": "1"}, 0, ["set /shop/key two"]),
                ("a new cluster", "two", {"LISTED": "/shop/key2"}, 0, ["set /shop/key two", "generate /db "]),
            ):
                with self.subTest(what):
                    calls.write_text("")
                    file.write_text(content) if content else file.unlink(missing_ok=True)
                    environment = {"PATH": f"{folder}:{os.environ['PATH']}", "STATE_DIRECTORY": folder, **cluster}
                    done = subprocess.run(command, env=environment, capture_output=True, text=True)
                    self.assertEqual((done.returncode, calls.read_text().splitlines()), (code, expected), done.stderr)

    def test_a_mistake_in_the_backups_is_reported_with_its_option(self):
        unset = {"repository": None, "environmentFile": None, "keyFile": None, "restore": False, "rehearsal": False, "sealed": False}
        good = {"repository": "/mnt/backups", "keyFile": "/run/key"}
        for backups, master, faults, warnings in (
            ({}, {"enable": False}, [], []),
            (good | {"restore": True, "rehearsal": True}, {}, [], []),
            (good | {"repository": "sftp:backup@host:/shop"}, {}, [], []),
            (good | {"repository": "rest:https://host:8000/shop"}, {}, [], []),
            (good | {"repository": "s3:https://host/shop", "environmentFile": "/run/env"}, {}, [], []),
            ({"keyFile": "/run/key"}, {}, ["repository: must be set"], []),
            ({"restore": True}, {}, ["repository: must be set"], []),
            ({"repository": "/mnt/backups"}, {}, ["keyFile: must be set"], []),
            (good | {"repository": "https://host/shop"}, {}, ["repository: must begin with"], []),
            (good | {"repository": "/home/backups"}, {}, ["repository: is in a directory of the system"], []),
            (good, {"enable": False}, ["repository: is set on a machine without a master"], []),
            (good | {"restore": True}, {"clusterInit": False}, ["restore: is only for the machine with"], []),
            (good | {"rehearsal": True}, {}, ["rehearsal: needs"], []),
            (good | {"restore": True, "sealed": True}, {}, ["sealed: needs"], []),
            (good | {"repository": "rest:https://shop:sesame@host/"}, {}, [], ["repository: the password in the address"]),
            (good | {"repository": "s3:https://host/shop"}, {}, [], ["environmentFile: is not set"]),
        ):
            with self.subTest(backups=backups, master=master):
                cfg = nix_value({"backups": unset | backups, "master": {"enable": True, "clusterInit": True} | master})
                said = json.loads(nix("--eval", "--strict", "--json", "--expr", f"import {ROOT}/nixos-module/daemons/backup-faults.nix {cfg}"))
                self.assertEqual((len(said["faults"]), len(said["warnings"])), (len(faults), len(warnings)), said)
                for message, start in zip(said["faults"] + said["warnings"], faults + warnings):
                    self.assertRegex(message, f"^services.drover.backups.{start}")
                    self.assertNotIn("sesame", message)

    def test_the_destination_of_backups_is_set_again_until_that_succeeds(self):
        self.assertNotIn("droverd-backups", units_of({}))
        with tempfile.TemporaryDirectory() as folder:
            calls, programs = Path(folder, "calls"), Path(folder, "bin")
            programs.mkdir()
            for name, text in {"drover": f'echo "$#: $*" >> {calls}; [ $(wc -l < {calls}) -gt 16 ]', "sleep": f"echo $1 >> {calls}"}.items():
                (programs / name).write_text(f"#!/bin/sh\n{text}\n")
                (programs / name).chmod(0o755)
            backups = {"repository": "/mnt/100% of $HOME", "environmentFile": "/run/env", "keyFile": "/run/key"}
            unit = units_of({"package": folder, "backups": backups})["droverd-backups"]
            self.assertIn("\nType=exec\n", unit)
            subprocess.run(command_of(unit), env={"PATH": f"{programs}:{os.environ['PATH']}"}, check=True, timeout=60)
            lines = calls.read_text().splitlines()
        record = "--record /var/lib/droverd-backups/destination"
        self.assertEqual(lines[::2], [f"9: backups init /mnt/100% of $HOME --env-file /run/env --key-file /run/key {record}"] * 9)
        self.assertEqual(lines[1::2], ["5", "10", "20", "40", "80", "160", "300", "300"])

    def test_a_volume_file_is_made_before_the_agent_and_mounted_without_the_option(self):
        plain, units = units_of({}), units_of({"agent": {"volumeFile": "100G"}})
        self.assertNotIn("droverd-volume-file", plain)
        self.assertEqual(command_of(plain["droverd-volumes"])[1:], ["node", "volume-file", "--no-start"])
        making = units["droverd-volume-file"]
        self.assertEqual(command_of(making)[1:], ["node", "volume-file", "--no-start", "100G"])
        self.assertIn("Before=droverd-agent.service", making)
        self.assertNotIn("Condition", making)
        self.assertIn("X-Restart-Triggers=100G", units["droverd-agent"])

    def test_the_first_master_restores_instead_of_creating_a_cluster(self):
        restore = "--restore /mnt/backups --key-file /run/key"
        for more, arguments, sets_destination in (
            ({}, "--authority-file /run/authority", True),
            ({"restore": True}, restore, True),
            ({"restore": True, "rehearsal": True}, f"{restore} --rehearsal", False),
            ({"restore": True, "rehearsal": True, "sealed": True}, f"{restore} --rehearsal --sealed", False),
        ):
            with self.subTest(more):
                backups = {"repository": "/mnt/backups", "keyFile": "/run/key", **more}
                units = units_of({"backups": backups, "masters": ["n2:7071"], "master": {"authorityFile": "/run/authority"}})
                unit = units["droverd-cluster-init"]
                self.assertRegex(" ".join(command_of(unit)), f"/drover cluster init {arguments} --peer n2:7071 --no-start --wait .* --agent$")
                for needed in ('ReadWritePaths="-/mnt/backups"', "SystemCallFilter=@chown", "PATH=/run/current-system/sw/bin:"):
                    self.assertEqual(needed in unit, bool(more), needed)
                self.assertEqual("droverd-backups" in units, sets_destination)

    def test_machines_of_a_cluster_must_agree_about_their_owners(self):
        def machine(name, owner, build, *definitions):
            options = "".join(f'"{definition}" = "an option";' for definition in definitions)
            return f'{{ name = "{name}"; owner = "{owner}"; build = "{build}"; options = {{ {options} }}; }}'

        both = ("app /web", "job backup")
        for machines, expect in (
            ([machine("n1", "site", "a", *both), machine("n2", "site", "a", *both), machine("n3", "n3", "b", "app /db")], []),
            ([machine("n1", "n1", "a", "app /web"), machine("n2", "n2", "a", "app /web")], ["app /web has several owners: n1 (n1), n2 (n2); set "]),
            ([machine("n1", "site", "a", "app /web"), machine("n2", "site", "b")], ["n1, n2 have the same owner, site, but declare different "]),
        ):
            with self.subTest(machines):
                said = json.loads(nix("--eval", "--strict", "--json", "--expr", f"import {ROOT}/tests/vm/owners.nix [ {' '.join(machines)} ]"))
                self.assertEqual([fault[: len(start)] for fault, start in zip(said, expect)], expect)
                self.assertEqual(len(said), len(expect), said)

    def test_a_package_without_validate_checks_nothing(self):
        self.assertEqual(built({"apps": [{"id": "/A"}]}, "", "false"), (True, []))


@unittest.skipUnless(DROVER, "the environment variable DROVER does not contain the path of the client")
class Validated(unittest.TestCase):
    def test_definitions_are_valid(self):
        for generation, definitions in json.loads(DECLARED.read_text()).items():
            with self.subTest(generation):
                self.assertEqual(validate(definitions), "")

    def test_the_settings_of_devices_and_downloads_are_valid(self):
        scenarios = ROOT / "nixos-module/scenarios"
        machine = f"""import {ROOT}/tests/vm/nixos/machine.nix {{
          name = "n1";
          pkgs = {{ }};
          modules = [ {scenarios}/one-machine.nix {{ services.drover = {{ inherit ((import {scenarios}/apps-with-notifiers.nix).services.drover) settings; }}; }} ];
        }}"""
        text = json.loads(nix("--eval", "--json", "--expr", f'({machine}).files."/etc/drover/drover.toml"'))
        self.assertEqual(tomllib.loads(text)["agent"]["devices"]["gpus"]["for"], ["/ml"])
        with tempfile.NamedTemporaryFile("w") as file:
            print(text, file=file, flush=True)
            done = subprocess.run([Path(DROVER).with_name("droverd"), "--check-config", "--config", file.name], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_the_build_reports_all_mistakes_together_with_their_options(self):
        declared = {
            kind: {f"m{index}": options if kind == "notifiers" else {"command": "true"} | options for index, (options, *_) in enumerate(rows)}
            for kind, rows in MISTAKES.items()
        }
        result = rendered(declared | {"timeZone": "Europe/Berlin"})
        is_built, said = built(result["spec"], result["origins"], DROVER)
        self.assertFalse(is_built)
        errors = [line.removeprefix("because: ") for line in said if line.startswith("because: ")]
        self.assertEqual(len(errors), sum(len(row) - 1 for rows in MISTAKES.values() for row in rows), "\n".join(said))
        for kind, rows in MISTAKES.items():
            for index, (options, *patterns) in enumerate(rows):
                with self.subTest(options):
                    option = f"services.drover.{kind}.m{index}"
                    found = [error.removeprefix(option) for error in errors if re.match(rf"{option}\b", error)]
                    self.assertEqual(len(found), len(patterns), found)
                    for error, pattern in zip(found, patterns):
                        self.assertRegex(error, f"^{pattern}")

    def test_the_build_reports_a_property_of_a_modular_service_where_it_is_set(self):
        case = evaluated("services.nix")["invalid"]
        _, (_, own, imported, _) = built({"apps": [case["definition"]]}, case["origins"], DROVER)
        self.assertRegex(own, "^because: services.drover.apps.web.serviceConfig.Nice: must be")
        self.assertRegex(imported, "apps.web.systemd.service.serviceConfig.StateDirectory: .* set `serviceConfig.StateDirectory = null` in the app$")

    def test_the_build_of_valid_definitions_shows_their_warnings(self):
        result = rendered({"apps": {"shop/web": {"command": "true", "mem": 1}}})
        is_built, said = built(result["spec"], result["origins"], DROVER)
        self.assertTrue(is_built)
        self.assertIn('services.drover.apps."shop/web".mem: 1', said[0])


@unittest.skipUnless(DROVER, "the environment variable DROVER does not contain the path of the client")
class Package(unittest.TestCase):
    def test_its_source_has_all_that_the_build_reads(self):
        sources = [ROOT / path for path in evaluated("../../packaging/sources.nix")]
        # Next to each program, cargo lists the files that it was compiled from.
        read = {Path(word) for name in ("drover", "droverd") for word in Path(DROVER).with_name(f"{name}.d").read_text().split()[1:]}
        self.assertIn(ROOT / "ui/index.html", {path.resolve() for path in read})
        read |= {ROOT / path for path in re.findall(r"\b(?:docs|packaging)/\S+\.md", (ROOT / "packaging/man/make").read_text())}
        read |= {file for member in tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["members"] for file in ROOT.glob(member)}
        built = Path(DROVER).resolve().parent
        self.assertEqual([path for path in read if not any(path.resolve().is_relative_to(source) for source in [*sources, built])], [])

    def test_it_runs_no_tests_and_links_a_libsystemd_with_compression(self):
        stand_ins = """{
          lib = { importTOML = file: builtins.fromTOML (builtins.readFile file); };
          rustPlatform.buildRustPackage = attributes: attributes { };
          systemd = "systemd"; stdenv = null; go-md2man = null; installShellFiles = null; pkg-config = null; pkgs = null;
        }"""
        package = f"import {ROOT}/packaging/package.nix {stand_ins}"
        found = json.loads(nix("--eval", "--strict", "--json", "--expr", f"with {package}; [ doCheck buildInputs cargoBuildFlags ]"))
        self.assertEqual(found, [False, ["systemd"], ["--package=droverd", "--package=drover"]])


def validate(definitions) -> str:
    """The errors that `drover validate` reports."""
    done = subprocess.run([DROVER, "validate", "-f", "-"], input=json.dumps(definitions), capture_output=True, text=True)
    return done.stderr if done.returncode else ""


def built(definitions: dict, origins: str, drover: str) -> tuple[bool, list[str]]:
    """Whether check-apps.sh builds the file with these definitions, and the lines of its log."""
    with tempfile.TemporaryDirectory() as folder:
        paths = {name: Path(folder, name) for name in ("file", "originsPath", "out")}
        paths["file"].write_text(json.dumps(definitions))
        paths["originsPath"].write_text(origins)
        # These are the options of the shell in a build of nixpkgs.
        command = ["bash", "-euo", "pipefail", "-O", "inherit_errexit", "-O", "nullglob", ROOT / "nixos-module/apps/check-apps.sh"]
        done = subprocess.run(command, env={**os.environ, **paths, "drover": drover}, capture_output=True, text=True)
        assert paths["out"].exists() == (done.returncode == 0), done.stderr
        return done.returncode == 0, done.stderr.splitlines()


def rendered(declared: dict) -> dict:
    """The definitions and the errors that render.nix makes of these arguments."""
    arguments = nix_value({"apps": {}, "jobs": {}, **declared})
    return json.loads(nix("--eval", "--strict", "--json", "--expr", f"import {ROOT}/nixos-module/apps/render.nix {arguments}"))


def sample(schema: dict):
    """A value with all fields of a schema. Its lists have two items."""
    schema = schema.get("anyOf", [schema])[-1]
    if "properties" in schema:
        return {name: sample(field) for name, field in schema["properties"].items() if not field.get("deprecated")}
    if schema.get("type") == "object":
        return {"key": sample(schema["additionalProperties"])}
    return [sample(schema.get("items", {}))] * 2 if schema.get("type") == "array" else "/a"


def files_of(options: dict) -> dict[str, str]:
    """The files of a cluster of one machine that also has these values in services.drover."""
    packages = ("drover", "bash", "coreutils", "findutils", "gnugrep", "gnused", "systemd", "crun", "cni-plugins", "iptables")
    files = f"""(import {ROOT}/tests/vm/nixos/machine.nix {{
      name = "n1";
      pkgs = {nix_value({name: f"/{name}" for name in packages})};
      modules = [ {ROOT}/nixos-module/scenarios/one-machine.nix {{ services.drover = {nix_value(options)}; }} ];
    }}).files"""
    return json.loads(nix("--eval", "--strict", "--json", "--expr", files))


def settings_of(options: dict) -> dict:
    return tomllib.loads(files_of(options)["/etc/drover/drover.toml"])


def units_of(options: dict) -> dict[str, str]:
    return {Path(path).stem: text for path, text in files_of(options).items() if path.endswith(".service")}


def command_of(unit: str) -> list[str]:
    """The words of its ExecStart=, in which systemd must find nothing to expand."""
    (line,) = re.findall(r"^ExecStart=(.*)", unit, re.MULTILINE)
    assert not re.search(r"[%$]", re.sub(r"%%|\$\$", "", line)), line
    return shlex.split(re.sub(r"([%$])\1", r"\1", line))


def nix_value(value) -> str:
    return f"(builtins.fromJSON {json.dumps(json.dumps(value))})"


if __name__ == "__main__":
    if "--write" in sys.argv:
        DECLARED.write_text(declared())
    else:
        unittest.main()
