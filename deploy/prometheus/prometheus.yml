# Prometheus for balancers, with the alerts of alerts.yml. No flags are needed. With
# --enable-feature=native-histograms, quantiles are more precise.
#
# Replace the targets, and uncomment the settings that your balancer requires. File
# names are relative to the directory of this file.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: reparto
    # If the balancer uses --auth: the token of a principal with monitor: true.
    #authorization: {credentials_file: monitor.token}
    # If the balancer uses --http-tls. If it also requires client certificates, add
    # cert_file and key_file.
    #scheme: https
    #tls_config: {ca_file: ca.pem}
    static_configs:
      - targets: [localhost:8080]
  # If you run relays of an outbox, with --http localhost:8081.
  #- job_name: reparto-outbox
  #  static_configs:
  #    - targets: [localhost:8081]
