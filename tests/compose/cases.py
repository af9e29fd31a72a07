"""Small projects at the edges of what Compose accepts. Each is its files, the options of the command, and its environment."""

Case = tuple[dict[str, str], str, dict[str, str]]


def web(keys: str = "") -> str:
    return "services:\n  web:\n    image: shop\n    " + keys.replace("\n", "\n    ")


def merged(base: str, override: str) -> dict[str, str]:
    return {"compose.yaml": web(base), "compose.override.yaml": override}


KEYS = [
    'command: [\n"a",\nb\n]',
    "environment: {\nA: b\n}",
    'environment:\n  A: "ü \\"a\n\nb\\\nc"\n  B: \'a\'\'\nb\n\'',
    "command: [ü, -, -c,-]",
    'command: ["ü"#comment\n]#comment',
    "environment:\n  A: |\n    without a last line break, ü",
    "environment:\n  A: |\n    a\n  B: b",
    'environment: {A: !!int "010", B: !!float 2, C: !!bool true, D: !!null "", E: !!str 010}',
    "environment: {A: -0x10, B: 0X1f, C: -010, D: 089, E: 18446744073709551615, F: 1_0, G: +1, H: 1., I: 1:30, J: ._5, K: 1e3}",
    "environment: {ИМЯ: 名前, a.b-c: 1, 1A: 2}\nlabels: [имя=я]",
    "stop_grace_period: 1d2h\nmem_limit: 1e3m",
    "healthcheck: {test: a, interval: 12h}",
    "ulimits: {nofile: {soft: 1, hard: 2, x-why: a}}",
    "dns: ''\nports: [80/]\nprofiles: ['']",
]

USER = web("user: u${A}${B}")

FILES = [
    *({"compose.yaml": web(keys)} for keys in KEYS),
    {"compose.yaml": "\ufeff" + web("command: [\na\n]").replace("\n", "\r")},
    {"compose.yaml": "name: Café.1\n" + web()},
    {"compose.yaml": web("env_file: a"), "a": "\ufeffexport\tA=1\r\nexported=\u3000b\r\nИМЯ=я\r\n"},
    {"compose.yaml": web("env_file: [{path: a, format: raw}]"), "a": "a:b=c\nC/d='$e'\n"},
    {"compose.yaml": web("env_file: a\nenvironment: {N: 3}"), "a": "A=$N\n"},
    {"compose.yaml": "include: [a.yaml, b.yaml]", "a.yaml": web("init: true"), "b.yaml": web("user: b")},
    {"compose.yaml": "include: [in/a.yaml]", "in/a.yaml": web("env_file: a\nenvironment: [B]"), "in/a": "A=$B\n", "in/.env": "B=1\n"},
    {"compose.yaml": "include: [a.yaml]\n" + web("env_file: b"), "a.yaml": web("env_file: a"), "a": "A=1\n", "b": "A=2\n"},
    merged("labels: {a: b}\ntmpfs: /a:size=1m", web("labels: [a]\ntmpfs: /a:size=2m")),
    merged("secrets: [a]", web("secrets: [{source: a, target: /run/secrets/a}]") + "\nsecrets: {a: {environment: HOME}}"),
    merged("user: a", "services: !override {web: {image: b, environment: [A=b]}}"),
    merged("", "name: other"),
    merged("", "# nothing yet"),
    {"docker-compose.yml": web("user: a"), "docker-compose.yaml": web("user: b")},
    {"compose.yaml": web(), "docker-compose.override.yml": web("user: a"), "docker-compose.override.yaml": web("user: b")},
    {"../compose.yaml": USER, "../.env": "A=1\nB=1", ".env": "A=0"},
    {"in/a.yaml": USER, "b.yaml": web("init: true"), "in/.env": "A=1\nB=1", ".env": "A=0\nCOMPOSE_FILE=in/a.yaml:b.yaml"},
]

STEERED = {"compose.yaml": USER, "b.yaml": web("init: true"), ".env": "A=0", "a": "A=1", "b": "B=2", "in/compose.yaml": USER}

CASES: list[Case] = [
    *((files, "", {}) for files in FILES),
    (merged("", web("user: a")), "-f compose.yaml", {}),
    (STEERED, "", {"COMPOSE_FILE": "compose.yaml;b.yaml", "COMPOSE_PATH_SEPARATOR": ";"}),
    (STEERED, "-f compose.yaml", {"COMPOSE_FILE": "b.yaml", "COMPOSE_ENV_FILES": "a,b"}),
    (STEERED, "--env-file b", {"COMPOSE_ENV_FILES": "a"}),
    (STEERED, "", {"COMPOSE_DISABLE_ENV_FILE": "true", "COMPOSE_PROJECT_NAME": "other"}),
    (STEERED, "--project-directory in", {}),
]
