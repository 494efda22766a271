# Three members on one machine, without TLS: `docker compose up --wait`. Clients connect to 127.0.0.1:2379, 22379 and 32379.
# Build the image from the Containerfile first, or name yours in ETCD_IMAGE. The manual is man/kubernetes.md.
name: etcd

x-member: &member
  image: ${ETCD_IMAGE:-localhost/etcd:3.7.5-10}
  restart: unless-stopped
  stop_grace_period: 60s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # For --wait. Remove it for Docker Swarm, where the members' names would resolve only once they have a quorum.
  healthcheck: {test: [CMD, etcdctl, endpoint, health], interval: 10s, timeout: 10s, start_period: 60s}
  environment:
    - ETCD_INITIAL_CLUSTER_STATE=auto
    - ETCD_INITIAL_CLUSTER=etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
    - ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380
    # Against DNS rebinding: a website could otherwise reach the published ports through a browser.
    - ETCD_HOST_WHITELIST=localhost,127.0.0.1,etcd1,etcd2,etcd3

services:
  etcd1:
    <<: *member
    command: [etcd, --name=etcd1, "--initial-advertise-peer-urls=http://etcd1:2380", "--advertise-client-urls=http://etcd1:2379"]
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["etcd1:/var/lib/etcd"]
  etcd2:
    <<: *member
    command: [etcd, --name=etcd2, "--initial-advertise-peer-urls=http://etcd2:2380", "--advertise-client-urls=http://etcd2:2379"]
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["etcd2:/var/lib/etcd"]
  etcd3:
    <<: *member
    command: [etcd, --name=etcd3, "--initial-advertise-peer-urls=http://etcd3:2380", "--advertise-client-urls=http://etcd3:2379"]
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["etcd3:/var/lib/etcd"]

volumes:
  etcd1:
  etcd2:
  etcd3:
