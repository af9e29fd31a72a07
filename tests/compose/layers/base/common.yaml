services:
  root:
    image: shop:base
    labels: [from=root]
    healthcheck: { test: [CMD, "true"], retries: 9 }
  app:
    extends: root
    env_file: app.env
    environment: { A: base, B: base }
    volumes:
      - ./common.yaml:/etc/app.yaml:ro
