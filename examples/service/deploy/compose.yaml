# The whole service on one machine; see ../README.md. All ports are on loopback, because the passwords are samples
# and the connections have no TLS.
x-program: &program
  build: { context: ../../.., dockerfile: examples/service/deploy/Dockerfile }
  environment: &environment
    AMQP_URL: amqp://shop:shop@broker/shop
    QUEUEY_DATABASE_URL: postgres://shop:shop@database/shop
    OTEL_EXPORTER_OTLP_ENDPOINT: http://traces:4318
  depends_on:
    database: { condition: service_healthy }
    verify: { condition: service_completed_successfully }
  restart: on-failure
  stop_grace_period: 30s

services:
  verify:
    <<: *program
    command: [sh, -c, "service-ops topology declare --yes && service-ops topology verify"]
    depends_on: { broker: { condition: service_healthy } }
    restart: "no"
  web:
    <<: *program
    command: [service-web]
    ports: ["127.0.0.1:8000:8000"]
  worker:
    <<: *program
    command: [service-worker]
    deploy: { replicas: 2 }
  dashboard:
    <<: *program
    command: [service-ops, dashboard, --write, --listen, "0.0.0.0:7839"]
    environment:
      <<: *environment
      QUEUEY_DASHBOARD_TOKEN: "${QUEUEY_DASHBOARD_TOKEN:?set a password of at least 16 characters}"
    ports: ["127.0.0.1:7839:7839"]
  broker:
    image: rabbitmq:4-management
    environment: { RABBITMQ_DEFAULT_USER: shop, RABBITMQ_DEFAULT_PASS: shop, RABBITMQ_DEFAULT_VHOST: shop }
    ports: ["127.0.0.1:5672:5672", "127.0.0.1:15672:15672"]
    volumes: ["broker:/var/lib/rabbitmq"]
    hostname: broker
    healthcheck: { test: rabbitmq-diagnostics -q check_port_connectivity, interval: 5s, retries: 20 }
  database:
    image: postgres:17
    environment: { POSTGRES_USER: shop, POSTGRES_PASSWORD: shop }
    ports: ["127.0.0.1:5432:5432"]
    volumes: ["database:/var/lib/postgresql/data"]
    healthcheck: { test: pg_isready -h 127.0.0.1 -U shop, interval: 5s, retries: 20 }
  prometheus:
    image: prom/prometheus
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../../../ops/alerts.yml:/etc/prometheus/alerts.yml:ro
  grafana:
    image: grafana/grafana
    ports: ["127.0.0.1:3000:3000"]
    environment: { GF_AUTH_ANONYMOUS_ENABLED: "true", GF_AUTH_ANONYMOUS_ORG_ROLE: Admin }
    volumes:
      - ./grafana.yml:/etc/grafana/provisioning/datasources/prometheus.yml:ro
      - ./dashboards.yml:/etc/grafana/provisioning/dashboards/queuey.yml:ro
      - ../../../ops/grafana.json:/var/lib/grafana/dashboards/queuey.json:ro
  traces:
    image: jaegertracing/jaeger
    ports: ["127.0.0.1:16686:16686"]

volumes: { broker: {}, database: {} }
