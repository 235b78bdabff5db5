module ManageIQ
  module Providers
    module Ashlar
      VERSION = "0.2.0".freeze
    end
  end
end
