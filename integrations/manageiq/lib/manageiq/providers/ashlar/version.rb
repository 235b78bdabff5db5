module ManageIQ
  module Providers
    module Ashlar
      VERSION = "0.4.0".freeze
    end
  end
end
