AllCops:
  NewCops: disable
  SuggestExtensions: false
# The guide explains these classes.
Style/Documentation:
  Enabled: false
