# frozen_string_literal: true

class OutboxEvent < ActiveRecord::Base
  self.table_name = 'consign.outbox_event'

  # Call this in the transaction of your change. The database fills in the other columns.
  def self.emit(event_type, payload, aggregate_type: nil, aggregate_id: nil)
    insert!({ event_id: SecureRandom.uuid, event_type: event_type, payload: payload,
              aggregate_type: aggregate_type, aggregate_id: aggregate_id })
  end
end
