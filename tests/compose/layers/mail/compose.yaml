services:
  mail:
    image: mail:${MAIL_TAG}
    volumes:
      - ./compose.yaml:/etc/mail.yaml:ro
      - spool:/spool
volumes:
  spool:
