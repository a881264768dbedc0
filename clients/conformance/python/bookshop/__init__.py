"""A Django project with the app consign_outbox.django, for test_django_app.py."""
