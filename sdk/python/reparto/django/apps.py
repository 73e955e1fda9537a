"""The app that has the command reparto_worker and the outbox's migration."""

from django.apps import AppConfig


class RepartoConfig(AppConfig):
    name = "reparto.django"
    label = "reparto"
