# Gateways, their database and workers on one host. See docs/guides/deployment.md.
name: reelhost

x-ours: &ours
  image: reelhost
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped

services:
  database:
    image: postgres:17
    command: postgres -c max_connections=200 -c shared_buffers=1GB -c max_wal_size=4GB
    environment:
      POSTGRES_USER: reelhost
      POSTGRES_PASSWORD: ${PGPASSWORD:?write it into .env}
    volumes: ["database:/var/lib/postgresql/data"]
    shm_size: 256m
    healthcheck:
      test: ["CMD", "pg_isready", "-h", "127.0.0.1", "-U", "reelhost"]
      interval: 5s
    restart: unless-stopped

  gateway:
    <<: *ours
    command:
      - gateway
      - --host=0.0.0.0
      - --database=postgres://reelhost@database/reelhost
      - --public-url=https://gateway.example.com
      - --pool-credential-file=/run/secrets/pool-credential
      # The balancer, wherever Docker puts its network.
      - --trusted-proxy=172.16.0.0/12
      - --trusted-proxy=192.168.0.0/16
    environment:
      PGPASSWORD: ${PGPASSWORD}
    secrets: [pool-credential]
    read_only: true
    # All gateways share the file store. Everything else is in the database.
    tmpfs: ["/state/reelhost/gateway:uid=1000,mode=700"]
    volumes: ["films:/state/reelhost/gateway/files"]
    deploy: { replicas: 2 }
    stop_grace_period: 30s
    healthcheck:
      test: ["CMD", "node", "-e", "fetch('http://127.0.0.1:8787/healthz').then(({ ok }) => process.exit(ok ? 0 : 1))"]
      interval: 5s
      start_period: 2m
    depends_on:
      database: { condition: service_healthy }

  balancer:
    image: haproxy:3.0
    # The owner of secrets/.
    user: "1000"
    ports: ["443:443"]
    networks: { default: { aliases: [gateway.example.com] } }
    secrets: [gateway.pem]
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    read_only: true
    restart: unless-stopped

  worker:
    <<: *ours
    command: up
    secrets: [pool-credential]
    volumes: ["./worker.toml:/etc/reelhost/worker.toml:ro"]
    deploy: { replicas: 2 }
    # Longer than drain_limit_sec, so that a worker can finish.
    stop_grace_period: 150s
    # It is healthy when the gateway has welcomed it.
    healthcheck:
      test: ["CMD", "reelhost", "health"]
      interval: 10s
      start_period: 2m

secrets:
  pool-credential: { file: secrets/pool-credential }
  gateway.pem: { file: secrets/gateway.pem }

volumes:
  database:
  # The file store. Renaming the volume would orphan the files of an existing deployment.
  films:
