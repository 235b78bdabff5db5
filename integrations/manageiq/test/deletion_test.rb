# Failures between the stop and the deletion, which a live pool does not produce on demand.
require "minitest/autorun"
require_relative "../lib/manageiq/providers/ashlar"

class DeletionTest < Minitest::Test
  include ManageIQ::Providers::Ashlar

  # One volume. `before` and `after` hold the error that a change raises before or after its effect.
  class Pool
    STATUS_AFTER = {"stop" => "stopped", "start" => "started", "delete" => nil}.freeze
    attr_reader :status, :changes

    def initialize(status: "started", before: {}, after: {}, sessions: [])
      @status, @before, @after, @sessions, @changes = status, before, after, sessions, []
    end

    def get(path)
      return {"sessions" => @sessions} if path == "/v1/geo-replication"

      volume = {"id" => "id", "name" => "data", "status" => status}
      {"/v1/peers" => [], "/v1/snapshots" => {"snapshots" => []}, "/v1/volumes" => status ? [volume] : [], "/v1/inventory/volumes/id" => volume}.fetch(path)
    end

    def post(path, _body = {}) = change(File.basename(path))
    def delete(_path) = change("delete")

    def change(name)
      changes << name
      raise @before[name] if @before[name]

      @status = STATUS_AFTER.fetch(name)
      raise @after[name] if @after[name]
    end
  end

  def rejected(code) = RequestError.new(500, code, code)
  def delete(pool) = Connection.stub(:new, pool) { Client.new(:host => "", :token => "") }.delete_volume("id")

  def outcome(**behavior)
    pool = Pool.new(**behavior)
    [assert_raises(Error) { delete(pool) }.message, pool.changes, pool.status]
  end

  def test_a_failed_deletion_starts_the_volume_again
    assert_equal ["HOOK_FAILED", %w[stop delete start], "started"], outcome(:before => {"delete" => rejected("HOOK_FAILED")})
  end

  def test_a_stop_that_fails_after_its_effect_starts_the_volume_again
    assert_equal ["BRICK_STOP_FAILED", %w[stop start], "started"], outcome(:after => {"stop" => rejected("BRICK_STOP_FAILED")})
  end

  def test_a_volume_with_a_session_is_not_stopped
    message, changes = outcome(:sessions => [{"volume" => "data"}])
    assert_match(/geo-replication/, message)
    assert_empty changes
  end

  def test_a_rejected_stop_needs_no_start
    assert_equal ["QUORUM_LOST", %w[stop], "started"], outcome(:before => {"stop" => rejected("QUORUM_LOST")})
  end

  def test_a_volume_that_another_caller_has_stopped_stays_stopped
    assert_equal "stopped", outcome(:status => "stopped", :before => {"delete" => rejected("PEER_UNREACHABLE")}).last
    assert_equal "stopped", outcome(:after => {"stop" => rejected("VOLUME_NOT_STARTED")}).last
  end

  def test_a_failed_restart_reports_both_causes
    message, = outcome(:before => {"delete" => rejected("PEER_UNREACHABLE"), "start" => rejected("QUORUM_LOST")})
    assert_match(/PEER_UNREACHABLE.*may be stopped.*QUORUM_LOST/, message)
  end

  def test_a_deletion_whose_reply_is_lost_succeeds
    pool = Pool.new(:after => {"delete" => ConnectionError.new})
    delete(pool)
    assert_equal %w[stop delete], pool.changes
  end
end
