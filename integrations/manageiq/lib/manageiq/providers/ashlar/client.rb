require "erb"
require_relative "connection"
require_relative "rows"

module ManageIQ
  module Providers
    module Ashlar
      # The operations that the provider needs of a pool. It takes the arguments of Connection.
      class Client
        PAGE_SIZE = 500
        # A listing starts again if the pool's definition changes between two of its pages.
        LISTING_ATTEMPTS_MAX = 5

        def initialize(page_size: PAGE_SIZE, **connection)
          @page_size = page_size
          @connection = Connection.new(**connection)
        end

        # The name and role of the token.
        def session = @connection.get("/v1/session")

        # All servers and volumes, of one generation of the pool. A refresh deletes the rows that it
        # is not given, so this raises rather than return a part.
        def inventory
          LISTING_ATTEMPTS_MAX.times do
            pages = {:servers => pages_of("servers"), :volumes => pages_of("volumes")}
            next if pages.values.flatten.map { |page| page["generation"] }.uniq.size > 1

            return pages.to_h { |kind, list| [kind, items_of(kind, list)] }
          end
          raise Error, "The pool kept changing while it was listed"
        end

        def snapshots = @connection.get("/v1/snapshots").fetch("snapshots")

        # Returns the snapshot's id when the copy has begun, because it can take hours. An event
        # reports the outcome. Without a name, the snapshot gets the volume's and the time.
        def create_snapshot(volume_id, name: nil, description: nil)
          found = volume(volume_id)
          unnamed = name.to_s.empty?
          request = {:name => unnamed ? found.fetch("name") : name, :timestamp => unnamed, :description => description.to_s, :wait => false}
          @connection.post("#{path_of(found)}/snapshots", request).fetch("id")
        end

        def delete_snapshot(id)
          found = snapshots.find { |snapshot| snapshot.fetch("id") == id }
          raise Error, "The pool has no snapshot with the id #{id}" if found.nil?

          @connection.delete("/v1/snapshots/#{ERB::Util.url_encode(found.fetch("name"))}")
        end

        # A page of the events after `cursor`.
        def events(cursor) = @connection.get("/v1/events", :cursor => cursor, :limit => @page_size)

        # Creates and starts a volume on bricks that the pool chooses, and returns its id. The size
        # guides placement, and with `limit` it is a quota.
        def create_volume(name:, type:, size_bytes:, limit: false)
          request = {:name => name, :type => type, :sizeBytes => size_bytes, :limit => limit}
          @connection.post("/v1/volumes/provision", request).fetch("volume").fetch("id")
        end

        # If this adds bricks, a rebalance continues after it returns.
        def grow_volume(id, by_bytes:)
          @connection.post("#{path_of(volume(id))}/grow", :bySizeBytes => by_bytes)
        end

        # Renames the volume, then grows it by `by_bytes` or to `size_bytes`. The pool renames only a
        # stopped volume, and an edit does not stop one: that would disconnect its mounts.
        def update_volume(id, name: nil, by_bytes: nil, size_bytes: nil)
          found = volume(id)
          by_bytes ||= growth_to(size_bytes, found) if size_bytes
          @connection.post("#{path_of(found)}/rename", :name => name) if name && name != found.fetch("name")
          grow_volume(id, :by_bytes => by_bytes) if by_bytes&.positive?
        end

        # Stops the volume if it is started, and starts it again if the deletion then fails. The files
        # stay in its brick directories.
        def delete_volume(id)
          found = volume(id)
          return @connection.delete(path_of(found)) unless found.fetch("status") == "started"

          require_all_servers(found)
          require_no_snapshots(found)
          require_no_sessions(found)
          begin
            @connection.post("#{path_of(found)}/stop")
            @connection.delete(path_of(found))
          rescue Error => error
            # Another caller has stopped the volume, so this one must not start it.
            raise if error.kind_of?(RequestError) && error.code == "VOLUME_NOT_STARTED"

            roll_back_stop(id, error)
          end
        end

        private

        def growth_to(size_bytes, volume)
          present = Rows.size_of(volume)
          return size_bytes - present if size_bytes >= present

          raise Error, "Volume #{volume.fetch("name")} has #{present} bytes and cannot shrink to #{size_bytes}"
        end

        # The pool stops a volume while a server is down, but does not delete it. Checking first
        # spares the volume's clients an outage.
        def require_all_servers(volume)
          down = @connection.get("/v1/peers").reject { |peer| peer.fetch("connected") }
          return if down.empty?

          names = down.map { |peer| peer.fetch("hostnames").first }.join(", ")
          raise Error, "Volume #{volume.fetch("name")} cannot be deleted while a server is down: #{names}"
        end

        def require_no_snapshots(volume)
          return if snapshots.none? { |snapshot| snapshot.fetch("volumeId") == volume.fetch("id") }

          raise Error, "Volume #{volume.fetch("name")} cannot be deleted while it has snapshots"
        end

        def require_no_sessions(volume)
          name = volume.fetch("name")
          return if @connection.get("/v1/geo-replication").fetch("sessions").none? { |session| session.fetch("volume") == name }

          raise Error, "Volume #{name} cannot be deleted while it has geo-replication sessions"
        end

        # Raises `failure`, unless the volume was deleted and only the reply was lost.
        def roll_back_stop(id, failure)
          begin
            # The definitions, because the inventory's snapshot may predate the stop.
            found = @connection.get("/v1/volumes").find { |volume| volume.fetch("id") == id }
            return if found.nil?

            # Without `force`, one brick that cannot start would keep all others down.
            @connection.post("#{path_of(found)}/start", :force => true) unless found.fetch("status") == "started"
          rescue Error => error
            raise Error, "#{failure.message}. The volume may be stopped, because its restart failed: #{error.message}"
          end
          raise failure
        end

        def pages_of(kind)
          pages = []
          loop do
            query = {:offset => pages.size * @page_size, :limit => @page_size}
            page = @connection.get("/v1/inventory/#{kind}", query)
            unless page.kind_of?(Hash) && page["items"].kind_of?(Array) && page["total"].kind_of?(Integer)
              raise Error, "The reply is not a list of #{kind}"
            end

            pages << page
            return pages if page["items"].empty? || pages.size * @page_size >= page["total"]
          end
        end

        def items_of(kind, pages)
          items = pages.flat_map { |page| page["items"] }
          total = pages.last["total"]
          raise Error, "The pool listed #{items.size} of its #{total} #{kind}" if items.size != total

          items
        end

        # By id, because the name in ManageIQ's row may belong to another volume by now.
        def volume(id) = @connection.get("/v1/inventory/volumes/#{ERB::Util.url_encode(id)}")

        def path_of(volume) = "/v1/volumes/#{ERB::Util.url_encode(volume.fetch("name"))}"
      end
    end
  end
end
