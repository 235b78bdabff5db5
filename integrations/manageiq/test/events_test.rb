require "yaml"
require_relative "models"

# Like ManageIQ's, it verifies the credentials of the record that it holds before it starts the monitor.
module ManageIQ::Providers::BaseManager
  module EventCatcher
    class Runner
      def initialize(ems) = @ems = ems
      def start_event_monitor = @ems.verify_credentials
    end
  end
end
ManageIQ::Providers::Ashlar::StorageManager::EventCatcher = Module.new
require_relative "../app/models/manageiq/providers/ashlar/storage_manager/event_catcher/runner"

class EventsTest < Minitest::Test
  include ManageIQ::Providers::Ashlar

  DOMAIN = File.expand_path("../content/automate/Ashlar", __dir__)
  Manager = Struct.new(:loaded_token, :stored_token) do
    def reload = self.loaded_token = stored_token
    def verify_credentials = loaded_token
  end

  def test_a_restarted_monitor_uses_the_stored_token
    assert_equal "new", StorageManager::EventCatcher::Runner.new(Manager.new("revoked", "new")).start_event_monitor
  end

  def test_the_feed_resumes_from_a_cursor_with_either_kind_of_key
    cursors = [{"cursor" => "7"}, {:cursor => "7"}, {}, nil].map { |data| EventFeed.new(nil, data).cursor }
    assert_equal %w[7 7 start start], cursors
  end

  def test_automate_has_an_instance_for_every_event
    files = %w[
      __domain__ System/__namespace__ System/Event/__namespace__ System/Event/EmsEvent/__namespace__
      System/Event/EmsEvent/ASHLAR.class/__class__ System/Event/EmsEvent/ASHLAR.class/_missing
    ]
    names = files.map { |file| YAML.load_file("#{DOMAIN}/#{file}.yaml").dig("object", "attributes", "name") }
    assert_equal "Ashlar/System/Event/EmsEvent/ASHLAR/.missing", names.join("/")
  end
end
