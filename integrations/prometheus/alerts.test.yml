# promtool test rules alerts.test.yml
rule_files: [alerts.yml]
tests:
  - name: a brick that one server still reaches is not down
    interval: 1m
    input_series:
      - { series: 'gluster_brick_up{instance="a",brick_path="/1"}', values: 0x5 }
      - { series: 'gluster_brick_up{instance="b",brick_path="/1"}', values: 1x5 }
      - { series: 'gluster_brick_up{instance="a",brick_path="/2"}', values: 0x5 }
      - { series: 'gluster_brick_up{instance="b",brick_path="/2"}', values: 0x5 }
    promql_expr_test:
      - expr: count by (alertname, brick_path) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="GlusterBrickDown",brick_path="/2"}', value: 1 }

  - name: a brick has at most one of the two capacity alerts
    interval: 1m
    input_series:
      - { series: 'gluster_brick_capacity_used_bytes{brick_path="/1"}', values: 89x10 }
      - { series: 'gluster_brick_capacity_used_bytes{brick_path="/2"}', values: 95x10 }
      - { series: 'gluster_brick_capacity_used_bytes{brick_path="/3"}', values: 95x10 }
      - { series: 'gluster_brick_capacity_free_bytes{brick_path="/1"}', values: 11x10 }
      - { series: 'gluster_brick_capacity_free_bytes{brick_path="/2"}', values: 5x10 }
      - { series: 'gluster_brick_capacity_free_bytes{brick_path="/3"}', values: 0x10 }
    promql_expr_test:
      - expr: count by (alertname, brick_path) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="GlusterBrickFilling",brick_path="/2"}', value: 1 }
          - { labels: '{alertname="GlusterBrickFull",brick_path="/3"}', value: 1 }

  - name: a heal backlog that shrinks is not stalled
    interval: 1m
    input_series:
      - { series: 'gluster_volume_heal_count{brick_path="/1"}', values: 900-10x70 }
      - { series: 'gluster_volume_heal_count{brick_path="/2"}', values: 7x70 }
    promql_expr_test:
      - expr: count by (alertname, brick_path) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - { labels: '{alertname="GlusterHealStalled",brick_path="/2"}', value: 1 }

  - name: a faulty session of geo-replication fires once, although every server reports it
    interval: 1m
    input_series:
      - { series: 'ashlar_geo_replication_faulty{instance="a",volume="gv0",secondary="far::gv1"}', values: 1x10 }
      - { series: 'ashlar_geo_replication_faulty{instance="b",volume="gv0",secondary="far::gv1"}', values: 1x10 }
    alert_rule_test:
      - eval_time: 6m
        alertname: GlusterGeoReplicationFaulty
        exp_alerts:
          - exp_labels: { severity: warning, volume: gv0, secondary: "far::gv1" }
            exp_annotations:
              summary: "Geo-replication of gv0 to far::gv1 is faulty."
              remedy: "gluster volume geo-replication gv0 far::gv1 status"

  - name: maintenance silences only its own server
    interval: 1m
    input_series:
      - { series: 'gluster_brick_up{hostname="a"}', values: 0x20 }
      - { series: 'gluster_brick_up{hostname="b"}', values: 0x20 }
      - { series: 'ashlar_server_up{hostname="a"}', values: 0x20 }
      - { series: 'ashlar_server_maintenance{hostname="a"}', values: 1x20 }
      - { series: 'ashlar_server_maintenance{hostname="b"}', values: 0x20 }
      - { series: 'ashlar_pool_health', values: 1x20 }
    promql_expr_test:
      - expr: count by (alertname, hostname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="GlusterBrickDown",hostname="b"}', value: 1 }

  - name: critical health and each failed protection fire
    interval: 1m
    input_series:
      - { series: 'ashlar_pool_health', values: 2x20 }
      - { series: 'ashlar_brick_damaged_files', values: 5x20 }
      - { series: 'ashlar_geo_replication_failures', values: 5x20 }
      - { series: 'ashlar_volume_problems{code="SNAPSHOT_MISSED"}', values: 1x20 }
      - { series: 'ashlar_volume_problems{code="SCRUB_FAILING"}', values: 1x20 }
      - { series: 'ashlar_volume_problems{code="HEAL_PENDING"}', values: 1x20 }
      - { series: 'ashlar_pool_problems{code="CERTIFICATE_EXPIRING"}', values: 1x20 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="GlusterHealthCritical"}', value: 1 }
          - { labels: '{alertname="GlusterFilesDamaged"}', value: 1 }
          - { labels: '{alertname="GlusterGeoReplicationFailures"}', value: 1 }
          - { labels: '{alertname="GlusterSnapshotMissed"}', value: 1 }
          - { labels: '{alertname="GlusterProtectionFailing"}', value: 1 }
          - { labels: '{alertname="GlusterCertificateExpiring"}', value: 1 }
