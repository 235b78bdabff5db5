module ManageIQ
  module Providers
    module Ashlar
      VERSION = "0.3.0".freeze
    end
  end
end
