services:
  web:
    image: shop:prod
    command: [serve]
    environment:
      B: prod
    ports: ["31080:80", "31443:443"]
    dns: [192.0.2.2]
    volumes:
      - ./prod.yaml:/etc/app.yaml:ro
    healthcheck: { test: [CMD, check], interval: 3s }
  admin:
    environment:
      GONE: !reset null
  my_worker:
    labels: !override { only: this }
    deploy: { replicas: 3 }
