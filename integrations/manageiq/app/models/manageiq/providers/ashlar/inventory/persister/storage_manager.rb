class ManageIQ::Providers::Ashlar::Inventory::Persister::StorageManager < ManageIQ::Providers::Ashlar::Inventory::Persister
  TABLES = %i[physical_storages storage_resources storage_services cloud_volumes cloud_volume_snapshots].freeze

  def initialize_inventory_collections
    TABLES.each { |table| add_collection(storage, table) }
  end
end
