class ManageIQ::Providers::Ashlar::Inventory < ManageIQ::Providers::Inventory
  def self.default_manager_name = "StorageManager"
end
