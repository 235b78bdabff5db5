class ManageIQ::Providers::Ashlar::StorageManager::RefreshWorker::Runner < ManageIQ::Providers::BaseManager::RefreshWorker::Runner
end
