"""The app has no models, but Django sends `pre_migrate` and `post_migrate` only if this module exists."""
