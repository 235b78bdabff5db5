class ManageIQ::Providers::Ashlar::Inventory::Parser::StorageManager < ManageIQ::Providers::Ashlar::Inventory::Parser
  # The columns that hold the `ems_ref` of a row in another table.
  REFERENCES = {:physical_storage => :physical_storages, :storage_service => :storage_services, :cloud_volume => :cloud_volumes}.freeze

  def parse
    ManageIQ::Providers::Ashlar::Inventory::Persister::StorageManager::TABLES.each do |table|
      collector.rows.public_send(table).each { |row| persister.public_send(table).build(linked(row)) }
    end
  end

  private

  def linked(row)
    row.to_h do |column, value|
      table = REFERENCES[column]
      [column, table ? persister.public_send(table).lazy_find(value) : value]
    end
  end
end
