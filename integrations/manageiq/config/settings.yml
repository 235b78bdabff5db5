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
          :critical: [PEER_DISCONNECT, QUORUM_LOST, BRICK_DISCONNECTED, BRICK_START_FAILED]
          :warning: [SVC_DISCONNECTED, VOLUME_REBALANCE_FAILED, SNAPSHOT_CREATE_FAILED, SNAPSHOT_RESTORED]
          :detail: [PEER_CONNECT, QUORUM_REGAINED, BRICK_CONNECTED, SVC_CONNECTED]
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
