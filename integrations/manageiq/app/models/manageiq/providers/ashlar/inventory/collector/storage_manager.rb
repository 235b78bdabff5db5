class ManageIQ::Providers::Ashlar::Inventory::Collector::StorageManager < ManageIQ::Providers::Ashlar::Inventory::Collector
  def rows
    @rows ||= ManageIQ::Providers::Ashlar::Rows.new(manager.connect.inventory)
  end
end
