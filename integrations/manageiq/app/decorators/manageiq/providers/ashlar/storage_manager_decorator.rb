class ManageIQ::Providers::Ashlar::StorageManagerDecorator < MiqDecorator
  def self.fonticon = "pficon pficon-volume"
  def fileicon = "svg/vendor-ashlar.svg"
  def quadicon = {:fileicon => fileicon}
end
