# The app fails unless the migration has made its table.
x-service: &service
  image: ${IMAGE}
  stop_grace_period: 1s

services:
  migrate:
    <<: *service
    command: sqlite3 /db/app.db 'CREATE TABLE rows (text)'
    volumes: ["db:/db"]
  app:
    <<: *service
    user: www-data
    command: sh -c 'sqlite3 /db/app.db "SELECT * FROM rows" && sleep infinity'
    depends_on: {migrate: {condition: service_completed_successfully}}
    volumes: ["db:/db"]

volumes: {db: }
