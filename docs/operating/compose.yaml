# A whole cluster on one machine: three NameNodes that work as one, three DataNodes, a JobTracker and a TaskTracker.
#
#   cd docs/operating
#   (umask 077 && echo "BLOOMPY_SECRET=$(openssl rand -hex 32)" > .env)
#   docker compose up --build --wait
#   docker compose exec jobtracker bloompy fs health
#
# To watch it, open the address from `docker compose logs page`.

name: bloompy

x-server: &server
  image: bloompy
  build: {context: ../.., dockerfile: docs/operating/Dockerfile}
  init: true
  restart: unless-stopped
  stop_grace_period: 60s
  environment:
    BLOOMPY_SECRET: ${BLOOMPY_SECRET:?put BLOOMPY_SECRET=… into .env}
    BLOOMPY_NAMENODE: namenode1:8001,namenode2:8001,namenode3:8001
    BLOOMPY_JOBTRACKER: jobtracker:9001

services:
  namenode1:
    <<: *server
    hostname: namenode1
    command: >-
      fs namenode --listen namenode1:8001 --members namenode1:8001,namenode2:8001,namenode3:8001 --store names.db --web 127.0.0.1:7070
    volumes: [namenode1:/data]
  namenode2:
    <<: *server
    hostname: namenode2
    command: >-
      fs namenode --listen namenode2:8001 --members namenode1:8001,namenode2:8001,namenode3:8001 --store names.db --web 127.0.0.1:7070
    volumes: [namenode2:/data]
  namenode3:
    <<: *server
    hostname: namenode3
    command: >-
      fs namenode --listen namenode3:8001 --members namenode1:8001,namenode2:8001,namenode3:8001 --store names.db --web 127.0.0.1:7070
    volumes: [namenode3:/data]

  datanode1:
    <<: *server
    hostname: datanode1
    command: fs datanode --listen datanode1:8002 --data-dir chunks --web 127.0.0.1:7070
    volumes: [datanode1:/data]
  datanode2:
    <<: *server
    hostname: datanode2
    command: fs datanode --listen datanode2:8002 --data-dir chunks --web 127.0.0.1:7070
    volumes: [datanode2:/data]
  datanode3:
    <<: *server
    hostname: datanode3
    command: fs datanode --listen datanode3:8002 --data-dir chunks --web 127.0.0.1:7070
    volumes: [datanode3:/data]

  jobtracker:
    <<: *server
    hostname: jobtracker
    command: mr jobtracker --listen jobtracker:9001 --store jobs.db --web 127.0.0.1:7070
    volumes: [jobtracker:/data]
  tasktracker:
    <<: *server
    hostname: tasktracker
    command: mr tasktracker --listen tasktracker:9002 --web 127.0.0.1:7070

  page:
    <<: *server
    command: ui --connect namenode1:8001 --connect jobtracker:9001 --listen 127.0.0.1:7070 --no-browser
    ports: ["127.0.0.1:7070:7071"]  # HTTP isn't encrypted, so only this machine may reach the page.
    healthcheck: {disable: true}
  tunnel:  # Without TLS, the page listens only on the loopback of its container, which Docker can't publish.
    <<: *server
    network_mode: service:page
    entrypoint: socat
    command: TCP-LISTEN:7071,fork,reuseaddr TCP:127.0.0.1:7070
    healthcheck: {disable: true}

volumes:
  namenode1:
  namenode2:
  namenode3:
  datanode1:
  datanode2:
  datanode3:
  jobtracker:
