# The web app and the database of ../shop as a Compose project. docs/reference/compose.md describes what drover makes of it.
#
#   export DB_PASSWORD=…
#   drover apply -f compose.yaml
name: shop

# Your own image would contain the program and the schema.
x-shop: &shop
  image: python:3-slim
  environment:
    DATABASE: postgres://shop@shop_db:5432/shop
  secrets: [db]
  volumes:
    - ../shop/shop.py:/shop.py:ro
    - ../shop/schema.sql:/etc/shop.sql:ro
    - ../shop/shop.ini:/etc/shop.ini:ro

services:
  shop_db:
    image: postgres:17
    restart: unless-stopped
    environment:
      POSTGRES_USER: shop
      POSTGRES_PASSWORD: ${DB_PASSWORD:?choose a password}
    volumes:
      - data:/var/lib/postgresql/data
    healthcheck:
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, shop]
      interval: 5s

  migrate:
    <<: *shop
    command: python3 /shop.py migrate
    depends_on:
      shop_db: { condition: service_healthy }

  web:
    <<: *shop
    command: python3 /shop.py serve
    restart: unless-stopped
    depends_on:
      migrate: { condition: service_completed_successfully }
    deploy:
      replicas: 2
    healthcheck:
      test: [CMD, python3, -c, "import socket; socket.create_connection(('127.0.0.1', 8000))"]
      interval: 5s
    labels:
      traefik.http.routers.shop.rule: Host(`shop.example.org`)
      traefik.http.services.shop.loadbalancer.server.port: 8000

volumes:
  data:

secrets:
  db:
    environment: DB_PASSWORD
