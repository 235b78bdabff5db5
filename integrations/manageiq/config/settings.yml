:ems_refresh:
  :ashlar:
    :refresh_interval: 15.minutes
:ems:
  :ems_ashlar:
    :blacklisted_event_names: []
    :event_handling:
      :event_groups:
        :addition:
          :critical: [PEER_ATTACH, VOLUME_CREATE, VOLUME_ADD_BRICK]
          :detail: [SNAPSHOT_CREATED, SNAPSHOT_CLONED]
        :deletion:
          :critical: [PEER_DETACH, VOLUME_DELETE, VOLUME_REMOVE_BRICK_COMMIT, VOLUME_REMOVE_BRICK_FORCE]
          :detail: [SNAPSHOT_DELETED]
        :configuration:
          :detail: [VOLUME_SET, VOLUME_RESET, VOLUME_RENAME]
        :power:
          :critical: [VOLUME_START, VOLUME_STOP]
        :status:
          :critical:
            - BITROT_BAD_FILE
            - BRICK_DISCONNECTED
            - BRICK_START_FAILED
            - PEER_DISCONNECT
            - POOL_RESTART_FAILED
            - POSIX_HEALTH_CHECK_FAILED
            - QUORUM_LOST
            - SHARE_DOWN
            - SNAPSHOT_RESTORE_FAILED
          :warning:
            - BRICK_DROPPED
            - GEOREP_FAILBACK
            - GEOREP_FAULTY
            - GEOREP_PROMOTE
            - PEER_READMIT
            - PROBLEM_RAISED
            - QUOTA_CROSSED_SOFT_LIMIT
            - SNAPSHOT_CLONE_FAILED
            - SNAPSHOT_CREATE_FAILED
            - SNAPSHOT_HEAL_FAILED
            - SNAPSHOT_INCOMPLETE
            - SNAPSHOT_RESTORED
            - SNAPSHOT_SCHEDULER_MISSED
            - SNAPSHOT_SOFT_LIMIT_REACHED
            - SVC_DISCONNECTED
            - VOLUME_CHECK_FAILED
            - VOLUME_CHECK_FINDINGS
            - VOLUME_REBALANCE_FAILED
            - VOLUME_SECURE_OFF
          :detail: [PEER_CONNECT, QUORUM_REGAINED, BRICK_CONNECTED, SVC_CONNECTED, SHARE_UP, PROBLEM_CLEARED]
        :storage:
          :detail:
            - BRICK_REPLACE
            - BRICK_RESET_START
            - BRICK_RESET_COMMIT
            - VOLUME_REBALANCE_START
            - VOLUME_REBALANCE_STOP
            - VOLUME_REBALANCE_COMPLETE
            - VOLUME_REMOVE_BRICK_START
            - VOLUME_REMOVE_BRICK_STOP
:workers:
  :worker_base:
    :queue_worker_base:
      :ems_refresh_worker:
        :ems_refresh_worker_ashlar: {}
    :event_catcher:
      :event_catcher_ashlar:
        :poll: 5.seconds
