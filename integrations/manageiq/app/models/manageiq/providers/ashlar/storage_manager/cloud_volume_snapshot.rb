class ManageIQ::Providers::Ashlar::StorageManager::CloudVolumeSnapshot < ::CloudVolumeSnapshot
  supports :create
  supports :delete

  def self.raw_create_snapshot(cloud_volume, options = {})
    name, description = options.to_h.transform_keys(&:to_s).values_at("name", "description")
    cloud_volume.ext_management_system.change do |client|
      client.create_snapshot(cloud_volume.ems_ref, :name => name, :description => description)
    end
  rescue ManageIQ::Providers::Ashlar::Error => error
    raise MiqException::MiqVolumeSnapshotCreateError, error.message
  end

  def raw_delete_snapshot(_options = {})
    ext_management_system.change { |client| client.delete_snapshot(ems_ref) }
  rescue ManageIQ::Providers::Ashlar::Error => error
    raise MiqException::MiqVolumeSnapshotDeleteError, error.message
  end
end
