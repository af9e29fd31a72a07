# nginx serves the files that PHP runs and writes.
x-service: &service
  image: ${IMAGE}
  stop_grace_period: 1s

services:
  nginx:
    <<: *service
    command: nginx -g 'daemon off;'
    ports: ["8080:80"]
    depends_on: [php]
    volumes: ["./html:/srv/html:ro", "./nginx.conf:/etc/nginx/nginx.conf"]
  php:
    <<: *service
    command: sh -c 'chown -R www-data /srv/html && exec /usr/sbin/php-fpm* --nodaemonize --fpm-config /etc/fpm.conf'
    volumes: ["./html:/srv/html", "./fpm.conf:/etc/fpm.conf:ro"]
