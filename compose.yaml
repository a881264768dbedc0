# Servers for trying consign out with a container engine. Tests do not need them: see CONTRIBUTING.md.
#
#   docker compose up --wait
#   mysql://root@127.0.0.1:3306/consign        amqp://guest:guest@127.0.0.1:5672/%2f
#   postgres://postgres@127.0.0.1:5432/consign
#   RabbitMQ management: http://127.0.0.1:15672 (guest, guest)

services:
  mysql:
    image: mysql:8.4
    environment:
      MYSQL_ALLOW_EMPTY_PASSWORD: "yes"
      MYSQL_ROOT_HOST: "%"
      MYSQL_DATABASE: consign
    ports:
      - "127.0.0.1:3306:3306"
    volumes:
      - mysql:/var/lib/mysql
    healthcheck:
      # Check over TCP, because the temporary server that initialises the data listens only on a Unix socket.
      test: ["CMD", "mysqladmin", "ping", "--host=127.0.0.1", "--user=root", "--silent"]
      interval: 2s
      timeout: 5s
      retries: 60

  postgres:
    image: postgres:17
    environment:
      POSTGRES_HOST_AUTH_METHOD: trust
      POSTGRES_DB: consign
    ports:
      - "127.0.0.1:5432:5432"
    volumes:
      - postgres:/var/lib/postgresql/data
    healthcheck:
      test: ["CMD", "pg_isready", "--host=127.0.0.1", "--username=postgres"]
      interval: 2s
      timeout: 5s
      retries: 60

  rabbitmq:
    image: rabbitmq:4-management
    # RabbitMQ stores its data under the host name, so keep the name stable.
    hostname: rabbitmq
    ports:
      - "127.0.0.1:5672:5672"
      - "127.0.0.1:15672:15672"
    volumes:
      - rabbitmq:/var/lib/rabbitmq
    healthcheck:
      test: ["CMD", "rabbitmq-diagnostics", "--quiet", "check_port_connectivity"]
      interval: 5s
      timeout: 10s
      retries: 24

volumes:
  mysql:
  postgres:
  rabbitmq:
