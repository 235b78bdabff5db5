class ManageIQ::Providers::Ashlar::Inventory::Collector < ManageIQ::Providers::Inventory::Collector
end
