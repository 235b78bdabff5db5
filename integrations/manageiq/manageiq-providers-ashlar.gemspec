require_relative "lib/manageiq/providers/ashlar/version"

Gem::Specification.new do |spec|
  spec.name    = "manageiq-providers-ashlar"
  spec.version = ManageIQ::Providers::Ashlar::VERSION
  spec.authors = ["The Ashlar project"]
  spec.summary = "ManageIQ storage provider for Ashlar, an implementation of GlusterFS"
  spec.license = "Apache-2.0"

  spec.required_ruby_version = ">= 3.1"
  spec.files = Dir.glob(["{app,config,content,lib,systemd}/**/*.*", "README.md"], :base => __dir__)
end
