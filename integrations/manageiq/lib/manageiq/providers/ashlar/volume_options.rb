require_relative "connection"

module ManageIQ
  module Providers
    module Ashlar
      # Turns the options of a cloud volume's creation or edit into the arguments of Client. Forms and
      # the REST API pass strings, automation passes symbols and numbers. Bad input raises an Error.
      class VolumeOptions
        GIB = 1024**3
        # The largest integer that the API's JSON holds exactly.
        BYTES_MAX = (2**53) - 1
        DEFAULT_TYPE = "replicate".freeze
        NUMBER = /\A(\d+(\.\d+)?|\.\d+)(e[-+]?\d{1,2})?\z/i

        # An empty field of a form is treated as absent.
        def initialize(options)
          @options = options.transform_keys(&:to_sym).reject { |_key, value| value.to_s.strip.empty? }
        end

        # For Client#create_volume.
        def for_create
          name = @options.fetch(:name) { raise Error, "A volume needs a name" }
          size_bytes = total_bytes(bytes(:size))
          raise Error, "A volume needs a size above 0: size_gib, or size in bytes" unless size_bytes&.positive?

          {:name => name.to_s, :type => type, :size_bytes => size_bytes, :limit => limit}
        end

        # For Client#update_volume. The edit form sends every column of `row`, and the row may be
        # stale. A value that equals the row's is therefore no request, or it would undo a newer change.
        # The description follows the volume's health, so an open form may hold an old one. It is ignored.
        def for_update(row)
          fixed = changed(:volume_type, row) ? :volume_type : (:limit if @options.key?(:limit))
          raise Error, "An edit can change the name and the size, but not #{fixed}" if fixed

          size = bytes(:size)
          size_bytes = total_bytes(size == row.size ? nil : size)
          by_bytes = bytes(:grow_gib, GIB)&.nonzero?
          raise Error, "Pass either grow_gib or a new size, not both" if by_bytes && size_bytes

          {:name => changed(:name, row), :by_bytes => by_bytes, :size_bytes => size_bytes}.compact
        end

        private

        def changed(column, row)
          value = @options[column]&.to_s
          value unless value == row.public_send(column)
        end

        def type
          @options.fetch(:volume_type) do
            raise Error, "Pass volume_type instead of storage_service_id" if @options.key?(:storage_service_id)

            DEFAULT_TYPE
          end.to_s
        end

        # The form sends `limit`. A call without it gets a volume without quota.
        def limit
          text = @options.fetch(:limit, false).to_s
          raise Error, "limit must be true or false, not #{text.inspect}" unless %w[true false].include?(text)

          text == "true"
        end

        def total_bytes(size)
          sizes = [size, bytes(:size_gib, GIB)].compact.uniq
          raise Error, "size and size_gib differ: pass only one" if sizes.size > 1

          sizes.first
        end

        # Rounds up to a whole byte.
        def bytes(key, unit = 1)
          return unless @options.key?(key)

          text = @options[key].to_s.strip
          raise Error, "#{key} must be a number of 0 or more, not #{text.inspect}" unless text.match?(NUMBER)

          result = (text.to_r * unit).ceil
          raise Error, "#{key} exceeds #{BYTES_MAX} bytes" if result > BYTES_MAX

          result
        end
      end
    end
  end
end
