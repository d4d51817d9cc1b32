name: viewstamp

# No service has depends_on: a new cluster becomes healthy only when all three nodes run.
x-node: &node
  build: .
  init: true
  restart: unless-stopped
  # On SIGTERM a node hands over its role.
  stop_grace_period: 15s
  secrets: [secret]
  ulimits:
    nofile: 65536

x-environment: &environment
  VIEWSTAMP_CLUSTER: a=ws://a:7001,b=ws://b:7001,c=ws://c:7001
  VIEWSTAMP_SECRET_FILE: /run/secrets/secret

services:
  a:
    <<: *node
    environment:
      <<: *environment
      VIEWSTAMP_ID: a
    ports: ["127.0.0.1:7001:7001"]
    volumes: ["data-a:/var/lib/viewstamp"]
  b:
    <<: *node
    environment:
      <<: *environment
      VIEWSTAMP_ID: b
    ports: ["127.0.0.1:7002:7001"]
    volumes: ["data-b:/var/lib/viewstamp"]
  c:
    <<: *node
    environment:
      <<: *environment
      VIEWSTAMP_ID: c
    ports: ["127.0.0.1:7003:7001"]
    volumes: ["data-c:/var/lib/viewstamp"]

# Compose reads a name of one letter as a Windows drive.
volumes:
  data-a:
  data-b:
  data-c:

secrets:
  secret:
    environment: VIEWSTAMP_SECRET
