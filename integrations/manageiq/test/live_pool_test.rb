# Runs against a live pool of three servers that has storage and a started replica 3 volume, gv0.
# e2e/integrations/manageiq.long.test.ts starts such a pool and sets the variables.
require "minitest/autorun"
require "time"
require_relative "../lib/manageiq/providers/ashlar"

class LivePoolTest < Minitest::Test
  include ManageIQ::Providers::Ashlar

  MIB = 1024**2
  COLUMNS = {
    :physical_storages => %i[health_state total_space capabilities],
    :storage_resources => %i[logical_total logical_free physical_storage capabilities],
    :storage_services  => %i[description version capabilities],
    :cloud_volumes     => %i[size status health_state volume_type bootable description storage_service]
  }.freeze

  def client(**overrides)
    Client.new(
      :host                  => ENV.fetch("ASHLAR_HOST"),
      :token                 => ENV.fetch("ASHLAR_TOKEN"),
      :certificate_authority => File.read(ENV.fetch("ASHLAR_AUTHORITY")),
      **overrides
    )
  end

  def reader = client(:token => ENV.fetch("ASHLAR_READ_ONLY_TOKEN"))
  def rows = Rows.new(reader.inventory)
  def refs(list) = list.map { |row| row[:ems_ref] }
  def volume_row(id) = rows.cloud_volumes.find { |row| row[:ems_ref] == id }
  def new_events(feed) = feed.to_enum(:each_new).to_a

  def test_fills_every_column
    tables = rows
    COLUMNS.each do |table, columns|
      list = tables.public_send(table)
      refute_empty list
      assert_equal refs(list).uniq, refs(list)
      list.each do |row|
        assert_equal (columns + %i[name ems_ref]).sort, row.keys.sort
        row.each { |column, value| refute_includes [nil, "", {}], value, "#{table}.#{column}" }
        row[:capabilities]&.each_value { |values| refute_empty values }
      end
    end
  end

  def test_rows_describe_the_pool
    tables = rows
    assert_equal %w[server1 server2 server3], tables.physical_storages.map { |row| row[:name] }.sort
    tables.physical_storages.each { |row| assert_operator row[:total_space], :>, MIB }
    assert_equal refs(tables.physical_storages).sort, tables.storage_resources.map { |row| row[:physical_storage] }.sort
    tables.storage_resources.each { |row| assert_includes 1..row[:logical_total], row[:logical_free] }
    volume = tables.cloud_volumes.first
    assert_equal %w[gv0 started replicate], volume.values_at(:name, :status, :volume_type)
    assert_includes refs(tables.storage_services), volume[:storage_service]
    assert_includes %w[Valid Warning Critical], volume[:health_state]
  end

  def test_references_are_the_same_in_small_pages_from_another_server
    other = Rows.new(client(:host => "server2", :page_size => 2).inventory)
    tables = rows
    COLUMNS.each_key { |table| assert_equal refs(tables.public_send(table)).sort, refs(other.public_send(table)).sort }
  end

  def test_creates_grows_and_deletes_a_volume_and_reports_its_events
    feed = EventFeed.new(client(:page_size => 3))
    assert_includes new_events(feed).map { |event| event[:event_type] }, "PEER_ATTACH"

    id = client.create_volume(:name => "ordered", :type => "distribute", :size_bytes => 16 * MIB)
    assert_equal ["ordered", "started", 16 * MIB], volume_row(id).values_at(:name, :status, :size)
    client.grow_volume(id, :by_bytes => 8 * MIB)
    assert_equal 24 * MIB, volume_row(id)[:size]
    client.delete_volume(id)
    assert_nil volume_row(id)
    assert_equal "VOLUME_NOT_FOUND", assert_raises(RequestError) { client.delete_volume(id) }.code

    events = new_events(feed).select { |event| event[:event_type].start_with?("VOLUME_") }
    assert_equal %w[VOLUME_CREATE VOLUME_START VOLUME_GROW VOLUME_STOP VOLUME_DELETE], events.map { |event| event[:event_type] }
    last = events.last
    assert_equal "Volume ordered was deleted.", last[:message]
    assert_in_delta Time.now, Time.iso8601(last[:timestamp]), 600
    assert_includes refs(rows.physical_storages), last[:physical_storage_ems_ref]
    assert_includes refs(new_events(EventFeed.new(client, last[:full_data]))), last[:ems_ref]
  end

  def test_a_wrong_token_raises
    error = assert_raises(RequestError) { client(:token => "wrong").inventory }
    assert_equal [401, "UNAUTHENTICATED"], [error.status, error.code]
  end

  def test_a_read_only_token_cannot_create
    assert_equal "read-only", reader.session["role"]
    error = assert_raises(RequestError) { reader.create_volume(:name => "no", :type => "distribute", :size_bytes => MIB) }
    assert_equal 403, error.status
  end

  def test_an_untrusted_certificate_raises
    error = assert_raises(ConnectionError) { client(:certificate_authority => nil).inventory }
    assert_match(/certificate verify failed/, error.message)
  end

  def test_a_closed_port_raises
    port = TCPServer.open("127.0.0.1", 0) { |server| server.addr[1] }
    assert_raises(ConnectionError) { client(:host => "127.0.0.1", :port => port).inventory }
  end
end
