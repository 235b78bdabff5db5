module ManageIQ
  module Providers
    module Ashlar
      # Registers the gem as a plugin of ManageIQ.
      class Engine < ::Rails::Engine
        isolate_namespace ManageIQ::Providers::Ashlar

        class << self
          def vmdb_plugin? = true
          def plugin_name = _("Ashlar Provider")
        end
      end
    end
  end
end
