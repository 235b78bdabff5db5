module ManageIQ
  module Providers
    module Ashlar
      # Reads a pool's events in order, as the hashes that `EmsEvent.add_queue` takes.
      class EventFeed
        attr_reader :cursor

        # `full_data` of the last event that was stored, if there is one. The feed then repeats the
        # events of that page, which ManageIQ recognizes by type, time and `ems_ref`.
        def initialize(client, full_data = nil)
          @client = client
          # An event that has passed through Kafka has symbols as its keys.
          @cursor = full_data&.transform_keys(&:to_s)&.fetch("cursor", nil) || "start"
        end

        # Yields every new event. After an exception, the next call repeats the unfinished page.
        def each_new
          loop do
            page = @client.events(@cursor)
            page.fetch("events").each { |event| yield row_of(event) }
            @cursor = page.fetch("cursor")
            break unless page.fetch("more")
          end
        end

        private

        def row_of(event)
          {
            :event_type               => event.fetch("event"),
            :source                   => "ASHLAR",
            :ems_ref                  => event.fetch("id"),
            :timestamp                => event.fetch("time"),
            :message                  => event.fetch("summary"),
            :full_data                => event.merge("cursor" => @cursor),
            # A peer event concerns the peer, not the server that has recorded it.
            :physical_storage_ems_ref => event.dig("message", "uuid") || event.fetch("nodeid")
          }
        end
      end
    end
  end
end
