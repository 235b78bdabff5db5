# Alert rules for a scrape job named "ashlar". Every server reports the whole pool, so the rules
# aggregate over "instance". For several pools, give the targets of each a "cluster" label.
groups:
  - name: ashlar
    rules:
      - alert: GlusterServerNotScraped
        expr: up{job="ashlar"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          remedy: "Check glusterd and 'gluster api status' on that server, and the token."

      - alert: GlusterServerDown
        expr: min without (instance) (ashlar_server_up unless ashlar_server_maintenance == 1) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Other servers cannot reach {{ $labels.hostname }}."
          remedy: "Start glusterd on that server, or repair its network."

      - alert: GlusterPoolQuorumLost
        expr: max without (instance) (ashlar_pool_quorum) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Too few servers are up for changes to the pool."
          remedy: "gluster pool status"

      - alert: GlusterBrickDown
        expr: >-
          max without (instance) (gluster_brick_up) == 0
          unless on (cluster, hostname) ashlar_server_maintenance == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Brick {{ $labels.hostname }}:{{ $labels.brick_path }} is down."
          remedy: "gluster volume start {{ $labels.volume }} force"

      - alert: GlusterVolumeUnavailable
        expr: max without (instance) (ashlar_volume_available) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A set of {{ $labels.volume }} has too few bricks for reads and writes."
          remedy: "gluster volume status {{ $labels.volume }}"

      - alert: GlusterSplitBrain
        expr: max without (instance) (gluster_volume_split_brain_heal_count) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.volume }} has entries in split-brain."
          remedy: "gluster volume heal {{ $labels.volume }} info split-brain"

      - alert: GlusterHealStalled
        expr: >-
          max without (instance) (gluster_volume_heal_count) > 0
          and max without (instance) (gluster_volume_heal_count)
          >= max without (instance) (gluster_volume_heal_count offset 30m)
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The heal backlog on {{ $labels.host }}:{{ $labels.brick_path }} is not shrinking."
          remedy: "gluster volume heal {{ $labels.volume }} info summary"

      # As in df, the blocks that ext4 reserves for root count as neither used nor free.
      - alert: GlusterBrickFilling
        expr: >-
          max without (instance)
          (gluster_brick_capacity_used_bytes
          / (gluster_brick_capacity_used_bytes + gluster_brick_capacity_free_bytes)) >= 0.9 < 0.99
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Brick {{ $labels.host }}:{{ $labels.brick_path }} is {{ $value | humanizePercentage }} full."
          remedy: "Add bricks to {{ $labels.volume }} and rebalance it."

      - alert: GlusterBrickFull
        expr: >-
          max without (instance)
          (gluster_brick_capacity_used_bytes
          / (gluster_brick_capacity_used_bytes + gluster_brick_capacity_free_bytes)) >= 0.99
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Brick {{ $labels.host }}:{{ $labels.brick_path }} is {{ $value | humanizePercentage }} full."
          remedy: "Add bricks to {{ $labels.volume }} and rebalance it."

      - alert: GlusterGeoReplicationFaulty
        expr: max without (instance) (ashlar_geo_replication_faulty) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Geo-replication of {{ $labels.volume }} to {{ $labels.secondary }} is faulty."
          remedy: "gluster volume geo-replication {{ $labels.volume }} {{ $labels.secondary }} status"

      - alert: GlusterGeoReplicationLagging
        expr: max without (instance) (ashlar_geo_replication_lag_seconds) > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.secondary }} is {{ $value | humanizeDuration }} behind {{ $labels.volume }}."
          remedy: "gluster volume geo-replication {{ $labels.volume }} {{ $labels.secondary }} status detail"

      - alert: GlusterGeoReplicationFailures
        expr: max without (instance) (ashlar_geo_replication_failures) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} files of {{ $labels.volume }} do not reach {{ $labels.secondary }}."
          remedy: "gluster volume geo-replication {{ $labels.volume }} {{ $labels.secondary }} status detail"

      - alert: GlusterFilesDamaged
        expr: max without (instance) (ashlar_brick_damaged_files) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} files on {{ $labels.host }}:{{ $labels.brick_path }} fail their signatures."
          remedy: "gluster volume bitrot {{ $labels.volume }} scrub status"

      - alert: GlusterSnapshotMissed
        expr: max without (instance) (ashlar_volume_problems{code="SNAPSHOT_MISSED"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A scheduled snapshot of {{ $labels.volume }} has failed or is overdue."
          remedy: "gluster snapshot schedule {{ $labels.volume }}"

      - alert: GlusterProtectionFailing
        expr: >-
          max without (instance)
          (ashlar_volume_problems{code=~"SCRUB_FAILING|SNAPSHOT_(DAMAGED|INCOMPLETE|SPACE)"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.volume }} has the problem {{ $labels.code }}."
          remedy: "gluster pool health"

      - alert: GlusterCertificateExpiring
        expr: max without (instance) (ashlar_pool_problems{code="CERTIFICATE_EXPIRING"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A certificate expires soon, or has expired."
          remedy: "gluster pool health"

      - alert: GlusterHealthCritical
        expr: min without (instance) (ashlar_pool_health) == 2
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The health of the pool is critical."
          remedy: "gluster pool health"
