class ManageIQ::Providers::Ashlar::StorageManager::RefreshWorker < ManageIQ::Providers::BaseManager::RefreshWorker
  def self.settings_name = :ems_refresh_worker_ashlar
end
