module ManageIQ
  module Providers
    module Ashlar
      # Maps the results of Client#inventory and Client#snapshots to the rows of ManageIQ's tables. A reference to another
      # row is that row's `ems_ref`. Sizes are bytes.
      class Rows
        HEALTH = {"ok" => "Valid", "warning" => "Warning", "critical" => "Critical"}.freeze
        VOLUME_TYPES = {
          "distribute"                    => "Each file on one brick, without redundancy",
          "replicate"                     => "Each file on every brick",
          "distributed-replicate"         => "Each file on every brick of one replica set",
          "disperse"                      => "Each file erasure-coded over all bricks",
          "distributed-disperse"          => "Each file erasure-coded over one set of bricks",
          "stripe"                        => "Each file striped over all bricks, without redundancy",
          "distributed-stripe"            => "Each file striped over one set, without redundancy",
          "striped-replicate"             => "Each file striped over all replica sets",
          "distributed-striped-replicate" => "Each file striped over one group of replica sets"
        }.freeze
        # For a brick that has never been measured. ManageIQ's dashboard divides by the total.
        UNKNOWN_CAPACITY = {"totalBytes" => 1, "freeBytes" => 0}.freeze

        # The size that the volume was provisioned with, or else its usable space.
        def self.size_of(volume) = volume.fetch("sizeBytes") || volume.dig("capacity", "totalBytes") || 0

        def initialize(inventory, snapshots = [])
          @snapshots = snapshots
          @servers = inventory.fetch(:servers)
          @volumes = inventory.fetch(:volumes)
        end

        def physical_storages
          @servers.map do |server|
            {
              :ems_ref      => server.fetch("id"),
              :name         => server.fetch("hostname"),
              :health_state => health_of(server),
              :total_space  => server.fetch("capacity").fetch("totalBytes"),
              :capabilities => {"protocol" => ["glusterfs"], "version" => Array(server["version"])}
            }
          end
        end

        def storage_resources
          @volumes.flat_map { |volume| bricks_of(volume) }.map do |brick|
            capacity = brick.fetch("capacity") || UNKNOWN_CAPACITY
            {
              :ems_ref          => brick.fetch("id"),
              :name             => brick.fetch("name"),
              :logical_total    => [capacity.fetch("totalBytes"), 1].max,
              :logical_free     => capacity.fetch("freeBytes"),
              :physical_storage => brick.fetch("serverId"),
              :capabilities     => {"role" => [brick.fetch("arbiter") ? "arbiter" : "data"]}
            }
          end
        end

        def storage_services
          VOLUME_TYPES.map do |type, description|
            {
              :ems_ref      => type,
              :name         => type,
              :description  => description,
              :version      => 1,
              :capabilities => {"redundancy" => [type[/replicate|disperse/] || "none"]}
            }
          end
        end

        def cloud_volumes
          @volumes.map do |volume|
            {
              :ems_ref         => volume.fetch("id"),
              :name            => volume.fetch("name"),
              :size            => Rows.size_of(volume),
              :status          => volume.fetch("status"),
              :health_state    => health_of(volume),
              :volume_type     => volume.fetch("type"),
              :bootable        => false,
              :description     => description_of(volume),
              :storage_service => volume.fetch("type")
            }
          end
        end

        # A snapshot has the size of its volume, which is what a clone of it needs at most.
        def cloud_volume_snapshots
          @snapshots.filter_map do |snapshot|
            volume = @volumes.find { |each| each.fetch("id") == snapshot.fetch("volumeId") }
            volume && {
              :ems_ref       => snapshot.fetch("id"),
              :name          => snapshot.fetch("name"),
              :size          => Rows.size_of(volume),
              :status        => snapshot.fetch("state") == "ready" ? "available" : "creating",
              :description   => snapshot.fetch("description"),
              :creation_time => snapshot.fetch("created"),
              :cloud_volume  => volume.fetch("id")
            }
          end
        end

        private

        def health_of(object) = HEALTH.fetch(object.fetch("health").fetch("state"))

        def bricks_of(volume) = volume.fetch("sets").flat_map { |set| set.fetch("bricks") }

        # ManageIQ has no column for the reason of a health state.
        def description_of(volume)
          summary = "GlusterFS volume on #{bricks_of(volume).size} brick(s)."
          [summary, volume.dig("health", "problems", 0, "reason")].compact.join(" ")
        end
      end
    end
  end
end
