# The short and the long forms of keys, and what YAML and variables do to values.
x-limits: &limits
  mem_limit: 1.5g
  cpus: "0.5"

services:
  short:
    <<: *limits
    image: registry.example.org/shop:${TAG:-1}
    entrypoint: /start "a b" 'c\d' e\ f ""
    command: serve --name=$$USER "tab\tand \"quote\"" a#b $$(date +%s) && ignored
    user: 1000:1000
    working_dir: /srv
    hostname: shop
    init: true
    read_only: "${READ_ONLY}"
    mem_reservation: 256M
    shm_size: 128mb
    pids_limit: 200
    scale: 2
    stop_signal: SIGQUIT
    stop_grace_period: 1m30s
    env_file: service.env
    environment:
      - PLAIN=a=b
      - FROM_SHELL
      - NOWHERE
      - EMPTY=
      - OVER=environment
    labels: [team=shop, bare]
    ports: [3000, "31001:80", "31010-31012:90-92", "31020:53/udp", "31020:53", "127.0.0.1:5432:5432"]
    tmpfs: /run
    dns: 192.0.2.53
    dns_search: [example.org]
    dns_opt: ["ndots:2"]
    extra_hosts: ["one:192.0.2.1", "two=2001:db8::2"]
    sysctls: [net.core.somaxconn=1024]
    cap_add: [NET_RAW]
    cap_drop: [CHOWN]
    ulimits: { nofile: 4096 }
    volumes:
      - ./conf/a.ini:/etc/a.ini:ro
      - ./conf:/etc/conf.d:ro
      - /srv/logs:/logs
      - data:/data:ro
    secrets: [key]
    configs: [motd]
    depends_on: [long]
    healthcheck:
      test: curl -f "http://localhost:$${PORT}" || exit 1

  long:
    image: postgres:17
    pull_policy: always
    command: [
      "postgres", "-c", "a b", "${TAG}",
    ]
    env_file:
      - { path: service.env }
      - { path: raw.env, format: raw }
      - { path: missing.env, required: false }
    environment:
      FLOAT: 1.10
      OCTAL: 0755
      HEX: 0x1F
      POWER: 1e3
      GROUPED: 1_000
      YES: yes
      TRUTH: True
      QUOTED: "1.10"
      DOLLARS: $ a $1 $$ $$TAG
      DEFAULTS: ${UNSET:-a} ${BLANK:-b} ${BLANK-c} ${UNSET-d} ${TAG:?e} ${BLANK?f}
      OTHERS: ${TAG:+a} ${BLANK:+b} ${BLANK+c} ${UNSET+d}
      NESTED: ${UNSET:-${BLANK:-x${TAG}}y} ${UNSET:-{a}} $TAG.$TAG_ $UNSET
      PROJECT: ${COMPOSE_PROJECT_NAME}
      SHADOWED: $SHADOWED $DERIVED
      BLOCK: |
        two ''lines'' of "$${text}" \
        für ☃
    labels: { team: db, number: 7 }
    ports:
      - { target: 5432, published: "31432", protocol: tcp, mode: host }
    extra_hosts: { three: 192.0.2.3 }
    ulimits:
      nofile: { soft: 1024, hard: 2048 }
      memlock: -1
    volumes:
      - { type: volume, source: data, target: /var/lib/postgresql/data }
      - { type: bind, source: ./conf/a.ini, target: /a.ini, read_only: true }
      - { type: tmpfs, target: /scratch, tmpfs: { size: 1m } }
      - /cache
    secrets:
      - { source: key, target: tls.key, mode: 0400 }
    configs:
      - { source: ini, target: /etc/b.ini, mode: "0640" }
    healthcheck: { test: [CMD, pg_isready, -U, "the user"], interval: 1m, timeout: 5s, retries: 7, start_period: 10m }
    deploy:
      resources:
        limits: { cpus: 2, memory: 2G }
        reservations: { cpus: "0.25", memory: 512m }

volumes:
  data:

secrets:
  key: { file: key.txt }

configs:
  motd: { content: "version ${TAG}, $$5\n" }
  ini: { file: ./conf/a.ini }
