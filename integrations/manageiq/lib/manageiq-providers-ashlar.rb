require "manageiq/providers/ashlar"
require "manageiq/providers/ashlar/engine"
