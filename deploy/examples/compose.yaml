# norikv-vizd with Docker Compose or Podman Compose, in a clone of the repository. It watches the nodes of NoriKV's own
# compose file, which has to run first (docs/howto/watching.md):
#
#     cd deploy/examples && docker compose up --build --detach
#
# NoriKV's own compose file publishes the ports 9090 and 9091 for the metrics of its nodes. So the daemon has others
# here: the page is at http://localhost:9190/, and nodes outside of this file connect to port 9191.

services:
  vizd:
    build:
      context: ../..
      dockerfile: deploy/Containerfile
    image: norikv-vizd
    # Loopback only: there are no tokens. See docs/reference/security.md before you publish the ports to other machines.
    ports:
      - "127.0.0.1:9190:9090"
      - "127.0.0.1:9191:9091"
    environment:
      # Every process of the host, and every container in the two networks below, can read, publish, silence and forget.
      VIZD_ALLOW_ANONYMOUS: "true"
      # As --watch: the services of NoriKV's compose file. Set NORIKV_NODES and NORIKV_NETWORK in a file .env here.
      VIZD_WATCH: ${NORIKV_NODES:-node1,node2,node3}
      VIZD_DATA_DIR: /var/lib/norikv-vizd
      VIZD_BUFFER_MB: "512"
      # The name of this service, for HTTP clients in other containers.
      VIZD_ALLOWED_HOSTS: vizd
    volumes:
      - history:/var/lib/norikv-vizd
    networks: [default, norikv]
    read_only: true
    # VIZD_BUFFER_MB and 512 MiB.
    mem_limit: 1g
    # A drain takes up to 20 s.
    stop_grace_period: 30s
    restart: unless-stopped

volumes:
  # The log and the archive of incidents need up to 2.5 GiB.
  history:

networks:
  # Containers of another compose project reach the daemon as vizd:9091 in this network.
  default:
    name: norikv-vizd
  # The network of the nodes, in which they reach the daemon as vizd:9091. Compose puts the name of their directory
  # before "norikv-cluster".
  norikv:
    external: true
    name: ${NORIKV_NETWORK:-nori_norikv-cluster}
