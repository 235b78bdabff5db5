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
      - { series: 'gluster_brick_capacity_used_bytes{brick_path="/3"}', values: 99.5x10 }
      - { series: 'gluster_brick_capacity_bytes_total{brick_path="/1"}', values: 100x10 }
      - { series: 'gluster_brick_capacity_bytes_total{brick_path="/2"}', values: 100x10 }
      - { series: 'gluster_brick_capacity_bytes_total{brick_path="/3"}', values: 100x10 }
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
