# Prometheus configuration for a cluster from `etcdutl init`; see monitoring.md in the manual. Paths are relative to this file.
rule_files:
  - alerts.yml

scrape_configs:
  - job_name: etcd  # alerts.yml selects this name
    scrape_interval: 15s
    static_configs:
      # Every member, not a load balancer.
      - targets: ["10.0.0.1:2379", "10.0.0.2:2379", "10.0.0.3:2379"]
    # Without TLS, remove the rest. The files are those of `etcdutl init client prometheus --no-common-name`.
    scheme: https
    tls_config:
      ca_file: etcd-client/ca.crt
      cert_file: etcd-client/client.crt
      key_file: etcd-client/client.key
