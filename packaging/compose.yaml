# The loyalty points example (examples/points) with PostgreSQL, RabbitMQ, and a shop that pays an order every
# second. The passwords are for this example only. From this directory:
#
#   docker compose up --build --wait
#   docker compose exec consign cat /var/lib/consign/dashboard.token    # sign in at http://localhost:9185
#   docker compose down --volumes

name: consign-points

services:
  consign:
    image: consign:0.3.0
    pull_policy: build
    build:
      context: ..
      dockerfile: packaging/Containerfile
    # The dashboard's pages need a token, so create one first.
    entrypoint:
      - sh
      - -ec
      - |
        umask 077
        token=/var/lib/consign/dashboard.token
        [ -s $$token ] || od -An -N16 -tx1 /dev/urandom | tr -d ' ' >$$token
        exec consign run
    environment:
      - CONSIGN_CONFIG=/etc/consign/consign.postgres.toml
      - CONSIGN__STORE__URL=postgres://points:points@postgres/points?sslmode=disable
      - CONSIGN__DESTINATION__POINTS__URL=amqp://points:points@rabbitmq/%2f
      - CONSIGN__DASHBOARD__LISTEN=0.0.0.0:9185
      - CONSIGN__DASHBOARD__TOKEN=[{ name = "you", role = "operator", file = "/var/lib/consign/dashboard.token" }]
    volumes:
      - ../examples/points:/etc/consign:ro
      - consign:/var/lib/consign
    ports:
      - "127.0.0.1:9185:9185"
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # Longer than [relay] drain_seconds.
    stop_grace_period: 30s
    restart: on-failure
    depends_on:
      postgres: { condition: service_healthy }
      rabbitmq: { condition: service_healthy }

  # Stands for your service. One statement writes the order and its event, so they commit together.
  shop:
    image: docker.io/library/postgres:17
    user: postgres
    init: true
    stop_signal: SIGTERM
    entrypoint:
      - sh
      - -ec
      - |
        while sleep 1; do
          psql postgres://points:points@postgres/points --quiet --command "
            WITH paid AS (
              INSERT INTO purchase_order (id, status)
              SELECT coalesce(max(id), 0) + 1, 'PAID' FROM purchase_order RETURNING id)
            INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)
            SELECT 'order-' || id || '-paid', id, 'OrderPaid',
              json_build_object('orderId', id, 'userId', 7 + id % 3, 'amount', 100)
            FROM paid"
        done
    restart: on-failure
    # consign creates the tables before it becomes healthy.
    depends_on:
      consign: { condition: service_healthy }

  postgres:
    image: docker.io/library/postgres:17
    environment:
      POSTGRES_USER: points
      POSTGRES_PASSWORD: points
    volumes:
      - postgres:/var/lib/postgresql/data
    healthcheck:
      test: [CMD, pg_isready, --host=127.0.0.1, --username=points]
      interval: 2s
      timeout: 5s
      retries: 60

  rabbitmq:
    image: docker.io/library/rabbitmq:4
    # RabbitMQ stores its data under the host name, so keep the name stable.
    hostname: rabbitmq
    environment:
      RABBITMQ_DEFAULT_USER: points
      RABBITMQ_DEFAULT_PASS: points
    volumes:
      - rabbitmq:/var/lib/rabbitmq
    healthcheck:
      # As root, the check could create an Erlang cookie that the server cannot read.
      test: [CMD, gosu, rabbitmq, rabbitmq-diagnostics, --quiet, check_port_connectivity]
      interval: 5s
      timeout: 10s
      retries: 24

volumes:
  consign:
  postgres:
  rabbitmq:
