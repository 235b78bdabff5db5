class ManageIQ::Providers::Ashlar::Inventory::Collector::StorageManager < ManageIQ::Providers::Ashlar::Inventory::Collector
  def rows
    @rows ||= manager.connect.then { |client| ManageIQ::Providers::Ashlar::Rows.new(client.inventory, client.snapshots) }
  end
end
