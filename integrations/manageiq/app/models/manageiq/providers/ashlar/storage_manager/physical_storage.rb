class ManageIQ::Providers::Ashlar::StorageManager::PhysicalStorage < ::PhysicalStorage
end
