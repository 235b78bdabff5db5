require "minitest/autorun"
require_relative "../lib/manageiq/providers/ashlar"

class VolumeOptionsTest < Minitest::Test
  include ManageIQ::Providers::Ashlar

  GIB = 1024**3
  ROW = Struct.new(:name, :size, :volume_type, :description).new("data", GIB, "replicate", "On 3 bricks.")

  def create(options) = VolumeOptions.new({"name" => "data"}.merge(options)).for_create
  def update(options) = VolumeOptions.new(options).for_update(ROW)
  def assert_rejected(message, &block) = assert_match(message, assert_raises(Error, &block).message)

  def test_sizes_may_be_fractions_of_a_gibibyte_or_bytes
    size = GIB * 3 / 2
    [{"size_gib" => "1.5"}, {:size_gib => 1.5}, {"size" => size}, {:size => size.to_s}, {:size => size.to_f, :size_gib => " 1.5"}].each do |options|
      assert_equal({:name => "data", :type => "replicate", :size_bytes => size, :limit => false}, create(options))
    end
    assert_equal 107_374_183, create(:size_gib => ".1")[:size_bytes]
    assert_equal 10 * GIB, create(:size_gib => "010")[:size_bytes]
  end

  def test_a_bad_creation_names_its_cause
    ["big", "1,5", "1GB", -1, Float::NAN, Float::INFINITY, [1], true].each do |size|
      assert_rejected(/size_gib must be a number/) { create(:size_gib => size) }
    end
    [nil, "", 0].each { |size| assert_rejected(/needs a size/) { create(:size => size) } }
    assert_rejected(/exceeds/) { create(:size_gib => "1e30") }
    assert_rejected(/differ/) { create(:size => 1, :size_gib => 1) }
    assert_rejected(/needs a name/) { create("name" => "", :size => 1) }
    assert_rejected(/volume_type/) { create(:size => 1, :storage_service_id => 7) }
    assert_rejected(/true or false/) { create(:size => 1, :limit => "yes") }
  end

  def test_limit_is_a_boolean_or_its_text
    limits = [true, "true", false, "false", nil].map { |limit| create(:size => 1, "limit" => limit)[:limit] }
    assert_equal [true, true, false, false, false], limits
  end

  def test_an_edit_requests_only_the_values_that_differ_from_the_row
    assert_empty update({})
    [nil, "", "0"].each { |growth| assert_empty update(ROW.to_h.merge(:grow_gib => growth)) }
    assert_equal({:name => "new"}, update(ROW.to_h.merge(:name => "new")))
    assert_equal({:by_bytes => GIB / 2}, update(ROW.to_h.merge("grow_gib" => "0.5")))
    assert_equal({:size_bytes => 2 * GIB}, update("size" => 2 * GIB))
    assert_equal({:size_bytes => 2 * GIB}, update(ROW.to_h.merge(:size_gib => 2)))
  end

  def test_an_edit_ignores_the_description_that_the_form_was_opened_with
    assert_equal({:by_bytes => GIB}, update(ROW.to_h.merge(:description => "A brick is offline.", :grow_gib => 1)))
  end

  def test_an_edit_that_cannot_take_effect_raises
    assert_rejected(/not volume_type/) { update(:volume_type => "disperse") }
    assert_rejected(/not limit/) { update(:limit => false) }
    assert_rejected(/not both/) { update(:grow_gib => 1, :size => 3 * GIB) }
    assert_rejected(/grow_gib must be a number/) { update(:grow_gib => -1) }
  end
end
