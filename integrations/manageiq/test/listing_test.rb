# Replies that a live pool does not produce on demand. None may become a short inventory.
require "minitest/autorun"
require_relative "../lib/manageiq/providers/ashlar"

class ListingTest < Minitest::Test
  include ManageIQ::Providers::Ashlar

  Replies = Struct.new(:list) do
    def get(*) = list.shift.tap { |reply| raise reply if reply.kind_of?(Exception) }
  end

  def page(items, total, generation = 1) = {"items" => items, "total" => total, "generation" => generation}

  def inventory(*replies)
    Connection.stub(:new, Replies.new(replies)) { Client.new(:page_size => 1, :host => "", :token => "") }.inventory
  end

  def test_starts_again_when_the_pool_changes_between_pages
    result = inventory(page(["s"], 1), page(["a"], 2), page([], 1, 2), page(["s"], 1, 2), page(["b"], 1, 2))
    assert_equal({:servers => ["s"], :volumes => ["b"]}, result)
  end

  def test_raises_when_the_pool_keeps_changing
    assert_raises(Error) { inventory(*Array.new(10) { |n| page(["x"], 1, n) }) }
  end

  def test_raises_when_a_later_page_fails
    assert_raises(ConnectionError) { inventory(page(["s"], 1), page(["a"], 2), ConnectionError.new) }
  end

  def test_raises_when_items_are_missing
    assert_raises(Error) { inventory(page(["s"], 1), page([], 3)) }
  end

  def test_raises_when_a_reply_is_not_a_list
    assert_raises(Error) { inventory(page(["s"], 1), {}) }
  end
end
