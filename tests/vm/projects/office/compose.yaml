# A scheduler, two workers and a web server pass files on in one volume, each as another user.
x-service: &service
  image: ${IMAGE}
  stop_grace_period: 1s

services:
  web:
    <<: *service
    command: php -S 0.0.0.0:80 -t /data
    expose: [80]
    healthcheck: {test: "curl --silent http://web/", interval: 5s}
    volumes: ["data:/data"]
  worker:
    <<: *service
    user: www-data
    scale: 2
    command: sh -c 'curl --silent web && while sleep 0.5; do for job in /data/*.job; do mv $$job $$job.done 2> /dev/null; done; done'
    depends_on: {web: {condition: service_healthy}}
    volumes_from: [web]
  scheduler:
    <<: *service
    user: "1000"
    command: sh -c 'while sleep 1; do date > /jobs/$$(date +%s).job; echo queued >> /jobs/logs/log; done'
    volumes: ["data:/jobs", "logs:/jobs/logs"]

volumes: {data: , logs: }
