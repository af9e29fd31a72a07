# A step without `restart` fills a volume, and two services pass a file on in a directory of the node.
x-service: &service
  image: ${IMAGE}
  stop_grace_period: 1s

services:
  seed:
    <<: *service
    command: sh -c 'echo seeded >> /data/rows'
    volumes: ["data:/data"]
  app:
    <<: *service
    command: sleep infinity
    depends_on: [seed]
    volumes: ["data:/data"]
  writer:
    <<: *service
    command: sh -c 'echo picture > /media/file; sleep infinity'
    volumes: ["/srv/media:/media"]
  reader:
    <<: *service
    command: sleep infinity
    volumes: ["/srv/media:/media:ro"]

volumes: {data: }
