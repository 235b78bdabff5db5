# Loads the manager and the cloud volume on top of stand-ins for the classes of ManageIQ that they
# use. This runs the provider's code; it does not show that ManageIQ calls it in the same way.
require "minitest/autorun"
require_relative "../lib/manageiq/providers/ashlar"

def _(text) = text

module MiqException
  %i[Unreachable InvalidCredentials VolumeCreate VolumeUpdate VolumeDelete VolumeSnapshotCreate VolumeSnapshotDelete].each do |name|
    const_set("Miq#{name}Error", Class.new(StandardError))
  end
end

module EmsRefresh
  def self.queue_refresh(ems) = ems.refreshes_queued += 1
end

class Record
  attr_reader :attributes

  def self.supports(_feature) = nil
  def self.columns(*names) = names.each { |name| define_method(name) { attributes[name] } }
  def initialize(attributes) = @attributes = attributes
end

class CloudVolume < Record
  columns :ems_ref, :name, :size, :status, :volume_type, :description, :ext_management_system
end

class CloudVolumeSnapshot < Record
  columns :ems_ref, :ext_management_system
end

class PhysicalStorage
  Selection = Struct.new(:rows) do
    def pluck(column) = rows.map { |row| row.fetch(column) }
  end
  ROWS_BY_EMS = Hash.new([].freeze)

  def self.where(conditions) = Selection.new(ROWS_BY_EMS[conditions.fetch(:ems_id)])
end

class ManageIQ::Providers::StorageManager < Record
  BlockMixin = Module.new
  columns :default_endpoint, :authentication_token
  attr_writer :refreshes_queued

  def id = object_id
  def refreshes_queued = @refreshes_queued || 0
end

%w[forms storage_manager storage_manager/cloud_volume storage_manager/cloud_volume_snapshot].each do |file|
  require_relative "../app/models/manageiq/providers/ashlar/#{file}"
end

# For tests against the pool that e2e/integrations/manageiq.long.test.ts starts.
module Models
  Ashlar = ManageIQ::Providers::Ashlar
  Volume = Ashlar::StorageManager::CloudVolume
  Snapshot = Ashlar::StorageManager::CloudVolumeSnapshot
  MIB = 1024**2

  # As a script creates it: with certificates, but without a port or a protocol.
  def manager(host = ENV.fetch("ASHLAR_HOST"))
    endpoint = {"hostname" => host, "certificate_authority" => File.read(ENV.fetch("ASHLAR_AUTHORITY"))}
    Ashlar::StorageManager.new(:default_endpoint => Record.new(endpoint), :authentication_token => ENV.fetch("ASHLAR_TOKEN"))
  end

  def ems = @ems ||= manager
  def rows(source = ems) = Ashlar::Rows.new(source.connect.inventory, source.connect.snapshots)

  def volume(name)
    row = rows.cloud_volumes.find { |each| each[:name] == name }
    row && Volume.new(row.merge(:ext_management_system => ems))
  end

  # The pool's API, for the requests that the provider does not make.
  def api(host = ENV.fetch("ASHLAR_HOST"))
    Ashlar::Connection.new(:host => host, :token => ENV.fetch("ASHLAR_TOKEN"), :certificate_authority => File.read(ENV.fetch("ASHLAR_AUTHORITY")))
  end
end
