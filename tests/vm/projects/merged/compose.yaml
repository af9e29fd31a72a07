# 0.1.0 made one app of these services: released.toml.
x-service: &service
  image: ${IMAGE}
  stop_grace_period: 1s

services:
  web:
    <<: *service
    command: sleep infinity
    expose: [80]
    depends_on: [store]
    volumes: ["./conf:/conf"]
  store:
    <<: *service
    user: redis
    command: sh -c 'flock --nonblock /data sh -c "echo start | tee -a /data/log /cache/log /conf/log; sleep infinity" || echo twice >> /data/log'
    volumes: ["./conf:/conf", "data:/data", /cache]

volumes: {data: }
