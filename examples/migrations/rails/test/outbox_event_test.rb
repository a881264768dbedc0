# frozen_string_literal: true

require_relative '../config/environment'
require 'rails/test_help'

class OutboxEventTest < ActiveSupport::TestCase
  test 'an emitted event waits in the outbox' do
    OutboxEvent.emit('OrderPaid', { orderId: 2 }, aggregate_type: 'order', aggregate_id: 2)

    assert_equal [['NEW', { 'orderId' => 2 }]], OutboxEvent.pluck(:status, :payload)
  end
end
