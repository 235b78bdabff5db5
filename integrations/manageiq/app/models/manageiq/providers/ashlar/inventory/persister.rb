class ManageIQ::Providers::Ashlar::Inventory::Persister < ManageIQ::Providers::Inventory::Persister
end
