module ManageIQ
  module Providers
    module Ashlar
      VERSION = "0.1.0".freeze
    end
  end
end
