# Scrapes the balancers of the Helm release "reparto", for a Prometheus without its operator. Add the
# job to your configuration; in Prometheus' own chart, to extraScrapeConfigs.
scrape_configs:
  - job_name: reparto
    scrape_interval: 15s
    kubernetes_sd_configs:
      - role: pod
    # Only with tlsSecret: mount its ca.crt. The certificate has the release's name, and no address.
    tls_config: {ca_file: /etc/reparto/ca.crt, server_name: reparto}
    # With authSecret, unless http-metrics is open: the token of a principal with monitor: true.
    #authorization: {credentials_file: /etc/reparto/token}
    relabel_configs:
      - action: keep
        source_labels:
          - __meta_kubernetes_pod_label_app_kubernetes_io_instance
          - __meta_kubernetes_pod_label_app_kubernetes_io_component
          - __meta_kubernetes_pod_container_port_name
        regex: reparto;balancer;http
      - {source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_scheme], target_label: __scheme__}
      - {source_labels: [__meta_kubernetes_namespace], target_label: namespace}
      - {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
