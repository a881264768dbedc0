# With a search path, Rails dumps only those schemas, unless `dump_schemas` is set.
development:
  url: <%= ENV.fetch('SHOP_URL') %>
  schema_search_path: public
test:
  url: <%= ENV.fetch('SHOP_URL') %>_test
  schema_search_path: public
