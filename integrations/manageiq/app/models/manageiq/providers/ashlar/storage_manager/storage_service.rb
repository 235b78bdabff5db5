class ManageIQ::Providers::Ashlar::StorageManager::StorageService < ::StorageService
end
