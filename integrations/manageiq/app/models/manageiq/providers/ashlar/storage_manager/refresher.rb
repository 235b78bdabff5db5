class ManageIQ::Providers::Ashlar::StorageManager::Refresher < ManageIQ::Providers::BaseManager::Refresher
end
