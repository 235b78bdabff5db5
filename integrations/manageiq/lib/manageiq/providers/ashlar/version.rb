module ManageIQ
  module Providers
    module Ashlar
      VERSION = "0.5.0".freeze
    end
  end
end
