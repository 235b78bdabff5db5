class ManageIQ::Providers::Ashlar::StorageManager::EventCatcher::Runner < ManageIQ::Providers::BaseManager::EventCatcher::Runner
  POLL_SECONDS = 5

  # ManageIQ loads the manager once, and notices only a new user or password. Without the reload, a
  # replaced token would be used for ever.
  def start_event_monitor
    @ems.reload
    super
  end

  # Runs in a thread of its own, which ManageIQ restarts after an exception.
  def monitor_events
    @stopping = false
    feed = ManageIQ::Providers::Ashlar::EventFeed.new(@ems.connect, last_stored_event&.full_data)
    event_monitor_running
    until @stopping
      feed.each_new { |event| @queue.enq(event) }
      sleep(POLL_SECONDS)
    end
  end

  def stop_event_monitor
    @stopping = true
  end

  def filtered?(event) = filtered_events.include?(event[:event_type])

  # Any event may change a row. ManageIQ merges the refreshes that are still queued.
  def queue_event(event)
    EmsEvent.add_queue("add", @ems.id, event.merge(:ems_id => @ems.id))
    EmsRefresh.queue_refresh(@ems)
  end

  private

  def last_stored_event = EmsEvent.where(:ems_id => @ems.id, :source => "ASHLAR").order(:id).last
end
