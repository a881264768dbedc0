# frozen_string_literal: true

class CreateConsignTables < ActiveRecord::Migration[6.1]
  def up
    execute File.read(__FILE__.sub(/\.rb\z/, '.sql'))
  end
end
