class ManageIQ::Providers::Ashlar::StorageManager::EventCatcher < ManageIQ::Providers::BaseManager::EventCatcher
  def self.settings_name = :event_catcher_ashlar
end
