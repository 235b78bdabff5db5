class ManageIQ::Providers::Ashlar::Inventory::Parser < ManageIQ::Providers::Inventory::Parser
end
