# Two servers on the same port mount the same scripts, without `:ro`.
x-service: &service
  image: ${IMAGE}
  stop_grace_period: 1s

services:
  queue:
    <<: *service
    command: redis-server --protected-mode no --dir /data --appendonly yes --appendfsync always
    healthcheck: {test: /checks/ping, interval: 5s}
    volumes: ["./checks:/checks", "data:/data"]
  cache:
    <<: *service
    command: redis-server --protected-mode no
    healthcheck: {test: /checks/ping, interval: 5s}
    volumes: ["./checks:/checks"]
  client:
    <<: *service
    command: sleep infinity
    links: ["cache:memory"]
    depends_on: {queue: {condition: service_healthy}, cache: {condition: service_healthy}}

volumes: {data: }
