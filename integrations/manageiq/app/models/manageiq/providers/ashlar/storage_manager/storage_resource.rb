class ManageIQ::Providers::Ashlar::StorageManager::StorageResource < ::StorageResource
end
