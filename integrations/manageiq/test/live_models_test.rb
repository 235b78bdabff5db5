# The manager and the cloud volume, against the pool of live_pool_test.rb.
require "timeout"
require_relative "models"

class LiveModelsTest < Minitest::Test
  include Models

  def quota(name) = api.get("/v1/volumes/#{name}/quota").fetch("directories").dig(0, "limits", "bytes", "hard")

  def test_a_token_is_the_only_credential
    assert_equal %w[auth_key], ems.supported_auth_attributes
    assert_equal ems.supported_auth_attributes, ems.required_credential_fields(:default).map(&:to_s)
    assert ems.verify_credentials
  end

  def test_the_forms_create_a_volume_with_a_quota_and_raise_it
    defaults = Volume.params_for_create(ems)[:fields].to_h { |field| field.values_at(:name, :initialValue) }
    assert_equal({"volume_type" => "replicate", "size_gib" => nil, "limit" => true}, defaults)
    Volume.raw_create_volume(ems, defaults.merge("name" => "limited", "volume_type" => "distribute", "size_gib" => "0.03125"))
    created = volume("limited")
    assert_equal [32 * MIB, 32 * MIB, 1], [created.size, quota("limited"), ems.refreshes_queued]

    assert_equal [["grow_gib", nil]], created.params_for_update[:fields].map { |field| field.values_at(:name, :isRequired) }
    created.raw_update_volume(created.attributes.merge(:grow_gib => "0.015625"))
    assert_equal [48 * MIB, 48 * MIB], [volume("limited").size, quota("limited")]

    # The row is stale now. Saving it unchanged must not try to restore its size.
    created.raw_update_volume(created.attributes)
    assert_equal 48 * MIB, volume("limited").size
    created.raw_delete_volume
    assert_nil volume("limited")
  end

  def test_a_script_creates_resizes_and_renames_a_volume
    Volume.raw_create_volume(ems, "name" => "first", "volume_type" => "distribute", "size" => 16 * MIB)
    created = volume("first")
    refute api.get("/v1/volumes/first/quota").fetch("enabled")
    2.times { created.raw_update_volume(:size => 24 * MIB) }
    assert_match(/cannot shrink/, assert_raises(MiqException::MiqVolumeUpdateError) { created.raw_update_volume(:size => MIB) }.message)

    edit = {:name => "second", :size => 32 * MIB}
    assert_match(/must be stopped/, assert_raises(MiqException::MiqVolumeUpdateError) { created.raw_update_volume(edit) }.message)
    assert_equal ["started", 24 * MIB], volume("first").attributes.values_at(:status, :size)

    api.post("/v1/volumes/first/stop")
    created.raw_update_volume(edit)
    assert_equal [created.ems_ref, 32 * MIB], volume("second").attributes.values_at(:ems_ref, :size)
    created.raw_delete_volume
    assert_nil volume("second")
  end

  def test_a_snapshot_gets_a_row_and_keeps_its_volume_until_it_is_deleted
    Volume.raw_create_volume(ems, "name" => "kept", "volume_type" => "distribute", "size" => 16 * MIB)
    kept = volume("kept")
    id = Snapshot.raw_create_snapshot(kept, :name => "first", :description => "by hand")
    Timeout.timeout(60) { sleep 0.1 until rows.cloud_volume_snapshots.first[:status] == "available" }
    row = rows.cloud_volume_snapshots.first
    assert_equal [id, "first", "by hand", kept.ems_ref, 16 * MIB], row.values_at(:ems_ref, :name, :description, :cloud_volume, :size)
    assert_raises(MiqException::MiqVolumeSnapshotCreateError) { Snapshot.raw_create_snapshot(kept, :name => "first") }
    assert_match(/has snapshots/, assert_raises(MiqException::MiqVolumeDeleteError) { kept.raw_delete_volume }.message)
    assert_equal "started", volume("kept").status

    Snapshot.new(row.merge(:ext_management_system => ems)).raw_delete_snapshot
    assert_empty rows.cloud_volume_snapshots
    kept.raw_delete_volume
  end

  def test_bad_input_raises_the_exception_of_manageiq
    assert_raises(MiqException::MiqVolumeCreateError) { Volume.raw_create_volume(ems, :name => "bad", :size_gib => "big") }
    assert_raises(MiqException::MiqVolumeUpdateError) { volume("gv0").raw_update_volume(:grow_gib => "more") }
  end
end
