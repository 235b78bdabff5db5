# Scrape every server: each reports the state of the whole pool, but only its own bricks' latencies.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: ashlar
    scheme: https
    # The output of: gluster api token create prometheus read-only | tail -n 1
    authorization: { credentials_file: ashlar.token }
    # A copy of the authority's file, which "gluster api status" names.
    tls_config: { ca_file: ashlar-authority.pem }
    static_configs:
      - targets: ["server1:24080", "server2:24080", "server3:24080"]
