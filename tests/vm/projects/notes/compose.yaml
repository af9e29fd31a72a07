# Databases of SQLite beside this file, which the scenario makes: a file, one in a directory, and one that is too large for a definition.
x-service: &service
  image: ${IMAGE}
  stop_grace_period: 1s

services:
  app:
    <<: *service
    user: "1000"
    command: sleep infinity
    volumes: ["./app.db:/tmp/app.db", "./small:/small", "./large:/large", "./compose.yaml:/small/hidden:ro"]
