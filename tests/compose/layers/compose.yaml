# Overrides, extends, include and profiles.
name: Layers_${SUFFIX:-one}
include:
  - mail/compose.yaml

services:
  web:
    extends: { file: base/common.yaml, service: app }
    command: [serve, --slow]
    environment: [A=web]
    ports: ["31080:80"]
    dns: 192.0.2.1
    volumes: ["uploads:/uploads"]
    depends_on: [mail]
  my_worker:
    extends: web
    command: work
    ports: !reset []
    volumes: !override ["uploads:/uploads:ro"]
  debug:
    image: busybox
    profiles: [debug]
  admin:
    image: adminer
    environment: { GONE: 1, KEPT: 2 }
    profiles: [tools]
    depends_on:
      debug: { condition: service_started, required: false }

volumes:
  uploads:
