class ManageIQ::Providers::Ashlar::StorageManager::CloudVolume < ::CloudVolume
  supports :create
  supports :update
  supports :delete
  supports :snapshot_create

  def self.params_for_create(_ems)
    forms = ManageIQ::Providers::Ashlar::Forms
    types = ManageIQ::Providers::Ashlar::Rows::VOLUME_TYPES.keys.map { |type| {:label => type, :value => type} }
    default_type = ManageIQ::Providers::Ashlar::VolumeOptions::DEFAULT_TYPE
    {
      :fields => [
        forms.required("select", "volume_type", _("Volume Type"), :options => types, :initialValue => default_type),
        forms.required("text-field", "size_gib", _("Size (GiB)"), forms.gibibytes),
        forms.field("switch", "limit", _("Enforce the Size as a Quota"), :initialValue => true)
      ]
    }
  end

  def params_for_update
    forms = ManageIQ::Providers::Ashlar::Forms
    {:fields => [forms.field("text-field", "grow_gib", _("Grow By (GiB)"), forms.gibibytes)]}
  end

  def self.raw_create_volume(ems, options)
    arguments = ManageIQ::Providers::Ashlar::VolumeOptions.new(options).for_create
    ems.change { |client| client.create_volume(**arguments) }
  rescue ManageIQ::Providers::Ashlar::Error => error
    raise MiqException::MiqVolumeCreateError, error.message
  end

  def raw_update_volume(options)
    arguments = ManageIQ::Providers::Ashlar::VolumeOptions.new(options).for_update(self)
    ext_management_system.change { |client| client.update_volume(ems_ref, **arguments) }
  rescue ManageIQ::Providers::Ashlar::Error => error
    raise MiqException::MiqVolumeUpdateError, error.message
  end

  def raw_delete_volume
    ext_management_system.change { |client| client.delete_volume(ems_ref) }
  rescue ManageIQ::Providers::Ashlar::Error => error
    raise MiqException::MiqVolumeDeleteError, error.message
  end
end
